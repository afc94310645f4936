import { copyFile, mkdir, readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { buildImage } from '../image/build.ts';
import { CACHE, runEngine } from '../image/engine.ts';
import { runProgram } from '../support/process/run-program.ts';
import { printStatus } from '../support/util/print.ts';
import { etcdBinary, etcdctl, etcdutl, kubernetes } from '../support/tools/tools.ts';

/** The image under test as the node knows it. */
export const IMAGE = 'localhost/etcd-upkeep:e2e';
/** The image that holds a pod's namespaces while its containers come and go. */
export const PAUSE = 'localhost/pause:1';
/** The chart's default `drill.image`, with the layout of the official etcd image. */
export const DRILL_ETCD = 'quay.io/coreos/etcd:v3.7.3';
/** The etcd of the control planes. */
export const ETCD = 'quay.io/coreos/etcd:v3.6.16';
/** The image that the chart picks for this Kubernetes version, with the layout of the official one. */
export const KUBE_APISERVER = 'registry.k8s.io/kube-apiserver:v1.36.3';

const ARCHIVES = join(CACHE, 'archives');
const STEP_TIMEOUT_MS = 5 * 60_000;

const PAUSE_SOURCE = `package main

import (
	"os"
	"os/signal"
	"syscall"
)

func main() {
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGINT, syscall.SIGTERM)
	<-end
}
`;
import { locate } from '../image/etcdutl.ts';
/**
 * A substitute for /go-runner of the Kubernetes images, which is in no Go module. It has the same three flags: it runs
 * a program, copies its output into a file, forwards signals, and exits with 1 if the program fails.
 */
const GO_RUNNER_SOURCE = `package main

import (
	"flag"
	"io"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

func main() {
	path := flag.String("log-file", "", "where the output goes")
	both := flag.Bool("also-stdout", false, "and to standard output")
	redirect := flag.Bool("redirect-stderr", true, "standard error goes where standard output does")
	flag.Parse()
	if flag.NArg() == 0 {
		log.Fatal("there is nothing to run")
	}
	var out io.Writer = os.Stdout
	if *path != "" {
		file, err := os.OpenFile(*path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
		if err != nil {
			log.Fatal(err)
		}
		out = file
		if *both {
			out = io.MultiWriter(os.Stdout, file)
		}
	}
	program := exec.Command(flag.Arg(0), flag.Args()[1:]...)
	program.Stdout, program.Stderr = out, os.Stderr
	if *redirect {
		program.Stderr = out
	}
	if err := program.Start(); err != nil {
		log.Fatal(err)
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT)
	go func() { program.Process.Signal(<-signals) }()
	if err := program.Wait(); err != nil {
		log.Fatal(err)
	}
}
`;
const PAUSE_DOCKERFILE = `FROM scratch
COPY pause /pause
USER 65535:65535
ENTRYPOINT ["/pause"]
`;

/** The files that containerd imports images from. */
export interface Archives {
  /** The archives of the images that every node has. */
  archives: string[];
  /** The archive of the kube-apiserver image, which is large and seldom needed. */
  kubeApiServer: string;
}

/** Builds the images. */
export async function prepareImages(): Promise<Archives> {
  await buildImage(IMAGE);
  await buildPause();
  await buildEtcd(ETCD, '3.6');
  await buildEtcd(DRILL_ETCD, '3.7');
  await buildKubeApiServer();
  return {
    archives: [await archive(PAUSE), await archive(IMAGE), await archive(ETCD), await archive(DRILL_ETCD)],
    kubeApiServer: await archive(KUBE_APISERVER),
  };
}

async function buildEtcd(image: string, version: '3.6' | '3.7'): Promise<void> {
  const folder = await collectPrograms(image, {
    etcd: await etcdBinary(version),
    etcdctl: await etcdctl(version),
    etcdutl: await etcdutl(version),
  });
  await buildProgramImage(image, folder, { '/usr/local/bin/': ['etcd', 'etcdctl', 'etcdutl'] });
}

async function buildKubeApiServer(): Promise<void> {
  const folder = await collectPrograms(KUBE_APISERVER, {
    'kube-apiserver': await kubernetes('kube-apiserver'),
  });
  await buildGo('go-runner', GO_RUNNER_SOURCE, folder);
  // As in the official image: a container without this capability cannot even start the program.
  await runProgram('setcap', ['cap_net_bind_service=+ep', join(folder, 'kube-apiserver')]);
  await buildProgramImage(KUBE_APISERVER, folder, {
    '/usr/local/bin/': ['kube-apiserver'],
    '/': ['go-runner'],
  });
}

/** A directory with programs to build an image from. `programs`: each one's name in there and its path here. */
async function collectPrograms(image: string, programs: Record<string, string>): Promise<string> {
  const folder = join(CACHE, `programs-${shortName(image)}`);
  await mkdir(folder, { recursive: true });
  for (const [name, path] of Object.entries(programs)) {
    await copyFile(await locate(path), join(folder, name));
  }
  return folder;
}

/** Builds an image that has only static programs. `where` maps directories in the image to their content. */
async function buildProgramImage(
  image: string,
  folder: string,
  where: Record<string, string[]>,
): Promise<void> {
  const copies = Object.entries(where).map(([target, names]) => `COPY ${names.join(' ')} ${target}\n`);
  await writeFile(join(folder, 'Dockerfile'), `FROM scratch\n${copies.join('')}ENV PATH=/usr/local/bin\n`);
  // With layers, an unchanged image keeps its ID.
  const how = ['--isolation=chroot', '--layers', '--tag', image];
  await runEngine('buildah', ['bud', ...how, folder], STEP_TIMEOUT_MS);
}

const shortName = (image: string): string => basename(image).replace(':', '-');

async function buildPause(): Promise<void> {
  const known = await runEngine('podman', ['images', '--quiet', PAUSE]);
  if (known.trim() !== '') return;
  const folder = join(CACHE, 'pause');
  await buildGo('pause', PAUSE_SOURCE, folder);
  await writeFile(join(folder, 'Dockerfile'), PAUSE_DOCKERFILE);
  await runEngine('buildah', ['bud', '--isolation=chroot', '--tag', PAUSE, folder], STEP_TIMEOUT_MS);
}

/** Builds a single-file Go program that uses only the standard library. The build is reproducible. */
async function buildGo(name: string, source: string, folder: string): Promise<void> {
  await mkdir(folder, { recursive: true });
  await writeFile(join(folder, `${name}.go`), source);
  await runProgram('go', ['build', '-trimpath', '-ldflags=-s -w', '-o', name, `${name}.go`], {
    cwd: folder,
    timeoutMs: STEP_TIMEOUT_MS,
  });
}

/** An archive is named after the ID of its image, so that of an unchanged image is reused. */
async function archive(image: string): Promise<string> {
  const id = (await runEngine('podman', ['image', 'inspect', '--format={{.Id}}', image])).trim();
  const name = shortName(image);
  const target = join(ARCHIVES, `${name}-${id}.tar`);
  if (await stat(target).catch(() => undefined)) return target;
  printStatus(`exporting ${image} (some seconds)`);
  await mkdir(ARCHIVES, { recursive: true });
  for (const old of await readdir(ARCHIVES)) {
    if (/^(.+)-[0-9a-f]{64}\./.exec(old)?.[1] === name) await rm(join(ARCHIVES, old));
  }
  const own = `${target}.part`;
  const how = ['--format=oci-archive', '--uncompressed', `--output=${own}`];
  await runEngine('podman', ['save', ...how, image], STEP_TIMEOUT_MS);
  await rename(own, target);
  return target;
}
