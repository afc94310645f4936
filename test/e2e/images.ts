import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { copyFile, mkdir, readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { buildImage } from '../image/build.ts';
import { CACHE, runEngine } from '../image/engine.ts';
import { locate } from '../image/etcdutl.ts';
import { runProgram } from '../support/process/run-program.ts';
import { etcdBinary, etcdctl, etcdutl, kubernetes } from '../support/tools/tools.ts';
import { printStatus } from '../support/util/print.ts';

/** The image under test as the node knows it. */
export const IMAGE = 'localhost/etcd-upkeep:e2e';
/** The image that holds a pod's namespaces while its containers come and go. */
export const PAUSE = 'localhost/pause:1';
/** The chart's default `drill.image`, with the layout of the official etcd image. */
export const DRILL_ETCD = 'quay.io/coreos/etcd:v3.7.5';
/** The etcd of the control planes that kubeadm does not set up. */
export const ETCD = 'quay.io/coreos/etcd:v3.6.16';
/** The image that the chart picks for this Kubernetes version, with the layout of the official one. */
export const KUBE_APISERVER = 'registry.k8s.io/kube-apiserver:v1.37.4';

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

/** Builds the images, and returns their archives. That of kube-apiserver is large, and only some nodes import it. */
export async function prepareImages(): Promise<{ archives: string[]; kubeApiServer: string }> {
  await buildImage(IMAGE);
  const id = await runEngine('podman', ['image', 'inspect', '--format={{.Id}}', IMAGE]);
  const own = await exportImage(IMAGE, id);
  const pause = await buildProgramImage(PAUSE, {
    sources: { pause: PAUSE_SOURCE },
    more: 'USER 65535:65535\nENTRYPOINT ["/pause"]\n',
  });
  const etcds = [await buildEtcd(ETCD, '3.6'), await buildEtcd(DRILL_ETCD, '3.7')];
  const kubeApiServer = await buildProgramImage(KUBE_APISERVER, {
    programs: { 'kube-apiserver': await kubernetes('kube-apiserver') },
    sources: { 'go-runner': GO_RUNNER_SOURCE },
    // As in the official image: a container without this capability cannot even start the program.
    capability: 'cap_net_bind_service=+ep',
  });
  return { archives: [pause, own, ...etcds], kubeApiServer };
}

/** The archives of the other images that kubeadm needs. Only for long tests: no tier prepares them. */
export async function prepareKubeadmImages(): Promise<string[]> {
  const archives = [];
  for (const name of ['kube-controller-manager', 'kube-scheduler'] as const) {
    const programs = { [name]: await kubernetes(name) };
    archives.push(await buildProgramImage(KUBE_APISERVER.replace('kube-apiserver', name), { programs }));
  }
  return archives;
}

const buildEtcd = async (image: string, version: '3.6' | '3.7'): Promise<string> =>
  buildProgramImage(image, {
    programs: {
      etcd: await etcdBinary(version),
      etcdctl: await etcdctl(version),
      etcdutl: await etcdutl(version),
    },
  });

interface Recipe {
  /** Static programs for /usr/local/bin: name -> path on this machine. */
  programs?: Record<string, string>;
  /** Go programs for /, which use only the standard library: name -> source. */
  sources?: Record<string, string>;
  /** A file capability of the `programs`. */
  capability?: string;
  /** More lines of the Dockerfile. */
  more?: string;
}

/** Builds an image unless its recipe and its programs are unchanged. Returns its archive. */
async function buildProgramImage(image: string, recipe: Recipe): Promise<string> {
  const { programs = {}, sources = {}, capability, more = '' } = recipe;
  const files = await Promise.all(Object.values(programs).map(async (path) => stat(await locate(path))));
  const inputs = [
    Object.keys(programs),
    files.map(({ size, mtimeMs }) => [size, mtimeMs]),
    sources,
    capability,
    more,
  ];
  return exportImage(image, JSON.stringify(inputs), async () => {
    const folder = join(CACHE, `programs-${toShortName(image)}`);
    await mkdir(folder, { recursive: true });
    const lines = ['FROM scratch', 'ENV PATH=/usr/local/bin'];
    for (const [name, path] of Object.entries(programs)) {
      await copyFile(await locate(path), join(folder, name));
      if (capability) await runProgram('setcap', [capability, join(folder, name)]);
      lines.push(`COPY ${name} /usr/local/bin/`);
    }
    for (const [name, source] of Object.entries(sources)) {
      await writeFile(join(folder, `${name}.go`), source);
      const args = ['build', '-trimpath', '-ldflags=-s -w', '-o', name, `${name}.go`];
      await runProgram('go', args, { cwd: folder, timeoutMs: STEP_TIMEOUT_MS });
      lines.push(`COPY ${name} /`);
    }
    await writeFile(join(folder, 'Dockerfile'), [...lines, more].join('\n'));
    await runEngine('buildah', ['bud', '--isolation=chroot', '--tag', image, folder], STEP_TIMEOUT_MS);
  });
}

const toShortName = (image: string): string => basename(image).replace(':', '-');

/** An archive is named after a hash of `inputs`. If it exists, the image is neither built nor exported. */
async function exportImage(image: string, inputs: string, build?: () => Promise<void>): Promise<string> {
  const name = toShortName(image);
  const target = join(ARCHIVES, `${name}-${createHash('sha256').update(inputs).digest('hex')}.tar`);
  if (existsSync(target)) return target;
  printStatus(`exporting ${image} (some seconds)`);
  await build?.();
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
