/**
 * A minor version stands for its last patch; etcd 3.5.4 is one of those that must not be defragmented, and 3.5.16
 * one that does not store a learner's promotion. Kubernetes' programs are built from one repository, whose parts have to be of exactly one release.
 */
export type EtcdVersion = '3.4' | '3.5' | '3.5.4' | '3.5.16' | '3.6' | '3.7';
export type HelmVersion = '3.22' | '4.3';

export const KUBERNETES_VERSION = '1.37.4';
/** An API server from before 1.33 keeps the addresses of Services as one key instead of objects. */
export type KubernetesVersion = typeof KUBERNETES_VERSION | '1.32.3';

/** A program that the tests need, how to read its version, and where it comes from. */
export interface Tool {
  name: string;
  /** The required version. `3.6` matches any 3.6.x. */
  version: string;
  /** Later minor versions work too, so any distribution's package of this major version will do. */
  orLater?: boolean;
  /** The arguments that make it print its version. Without any, Go reads the version that it built into the program. */
  versionArgs: string[];
  /** For a build without a version: any program that prints this will do. */
  banner?: string;
  /** The Go package that it is built from. */
  package: string;
  /** The Go variables that its version is written into, where a plain build leaves it out. */
  stamps?: string[];
  /** How long a build takes on two cores without Go's cache. */
  takes?: string;
  /** Built from a module in Kubernetes' own repository. */
  kubernetes?: boolean;
  /** Built in k3s' module of this version, because only there do its replacements apply. */
  k3sModule?: string;
  /** Built with etcd's own fail points, which are comments in its source. */
  failPoints?: boolean;
  /** Comes from this npm package instead, which becomes a directory. */
  npm?: string;
  /** Comes from this Debian package instead. */
  debian?: string;
  /** Comes from this package of conda-forge instead, if micromamba is installed. */
  conda?: string;
  /** The conda package needs its dependencies, so it becomes a directory. */
  needsEnvironment?: boolean;
  /** Built from this directory of the repository instead. `version` is then a hash of its content. */
  folder?: string;
}

export function defineEtcd(version: EtcdVersion): Tool {
  const debian = version === '3.4' ? { debian: 'etcd-server' } : {};
  const source = { package: 'go.etcd.io/etcd/server/v3', takes: '2 minutes' };
  return { name: 'etcd', version, versionArgs: ['--version'], ...source, ...debian };
}

/** Too old to be maintained. It has no Go module that builds, so it needs micromamba. */
export const ETCD_3_3: Tool = {
  name: 'etcd',
  version: '3.3',
  versionArgs: ['--version'],
  package: '',
  conda: 'etcd',
};

/** etcd's API on SQL. In this version, its SQLite driver builds without cgo. Its patches can require the very newest Go. */
export const KINE: Tool = {
  name: 'kine',
  version: '0.17.6',
  versionArgs: [],
  package: 'github.com/k3s-io/kine',
  takes: '5 minutes',
};

/** The server without k3s' own containerd, which needs cgo. Go has no tags of k3s, so this is the commit of the release. */
export const K3S: Tool = {
  name: 'k3s',
  version: '1.35.1',
  versionArgs: ['--version'],
  package: 'github.com/k3s-io/k3s',
  k3sModule: 'v1.35.1-0.20260211145931-c5b158798933',
  takes: '10 minutes',
};

/** An etcd that can be made to die at a point in its own code. */
export const FAILING_ETCD: Tool = { ...defineEtcd('3.6'), name: 'etcd-failing', failPoints: true };

export function defineEtcdctl(version: EtcdVersion): Tool {
  const debian = version === '3.4' ? { debian: 'etcd-client' } : {};
  return {
    name: 'etcdctl',
    version,
    versionArgs: ['version'],
    package: 'go.etcd.io/etcd/etcdctl/v3',
    ...debian,
  };
}

export function defineEtcdutl(version: Exclude<EtcdVersion, '3.4'>): Tool {
  return { name: 'etcdutl', version, versionArgs: ['version'], package: 'go.etcd.io/etcd/etcdutl/v3' };
}

export function defineHelm(version: HelmVersion): Tool {
  const module = `helm.sh/helm/v${version.split('.')[0]}`;
  return {
    name: 'helm',
    version,
    versionArgs: ['version'],
    package: `${module}/cmd/helm`,
    stamps: [`${module}/internal/version.version`],
    takes: '4 minutes',
    conda: 'kubernetes-helm',
  };
}

export const HELM_DOCS: Tool = {
  name: 'helm-docs',
  version: '1.14',
  versionArgs: ['--version'],
  package: 'github.com/norwoodj/helm-docs/cmd/helm-docs',
  stamps: ['main.version'],
  conda: 'helm-docs',
};

export const ACTIONLINT: Tool = {
  name: 'actionlint',
  version: '1.7',
  versionArgs: ['-version'],
  package: 'github.com/rhysd/actionlint/cmd/actionlint',
  stamps: ['github.com/rhysd/actionlint.version'],
  conda: 'actionlint',
};

/** The S3 server of the tests, on a directory. */
export const VERSITYGW: Tool = {
  name: 'versitygw',
  version: '1.12',
  versionArgs: ['--version'],
  package: 'github.com/versity/versitygw/cmd/versitygw',
  stamps: ['main.Version'],
  takes: '2 minutes',
};

/** Unlike versitygw, it has users with policies, quotas and encryption. Its versions are dates. */
export const MINIO: Tool = {
  name: 'minio',
  version: '2025',
  versionArgs: ['--version'],
  package: '',
  conda: 'minio-server',
};
export const MINIO_CLIENT: Tool = { ...MINIO, name: 'mc', conda: 'minio-client', banner: 'MinIO' };

/** `rclone serve s3` names some of its responses differently, and omits elements. */
export const RCLONE: Tool = {
  name: 'rclone',
  version: '1.73',
  versionArgs: ['version'],
  package: '',
  conda: 'rclone',
};

export const AWS_CLI: Tool = {
  name: 'aws',
  version: '2',
  versionArgs: ['--version'],
  package: '',
  conda: 'awscli',
  needsEnvironment: true,
};

/** The emulator of Google Cloud Storage. It cannot print its version. */
export const FAKE_GCS: Tool = {
  name: 'fake-gcs-server',
  version: '1.56',
  versionArgs: [],
  package: 'github.com/fsouza/fake-gcs-server',
  takes: '1 minute',
};

/** The emulator of Azure Blob Storage. */
export const AZURITE: Tool = {
  name: 'azurite-blob',
  version: '3.37',
  versionArgs: ['--version'],
  package: '',
  npm: 'azurite',
};

/** Docker Compose as a program of its own, in the newest version of conda-forge. That build prints no number. */
export const DOCKER_COMPOSE: Tool = {
  name: 'docker-compose',
  version: '5.5',
  versionArgs: ['version'],
  package: 'github.com/docker/compose/v5/cmd',
  stamps: ['github.com/docker/compose/v5/internal.Version'],
  conda: 'docker-compose',
  banner: 'Docker Compose version',
  takes: '2 minutes',
};

export const CRICTL: Tool = {
  name: 'crictl',
  version: '1.37.0',
  versionArgs: ['--version'],
  package: 'sigs.k8s.io/cri-tools/cmd/crictl',
  stamps: ['sigs.k8s.io/cri-tools/pkg/version.Version'],
};

/** The builder behind `docker buildx`. */
export const BUILDKIT: Tool = {
  name: 'buildkitd',
  version: '0.33',
  versionArgs: ['--version'],
  package: 'github.com/moby/buildkit/cmd/buildkitd',
  stamps: ['github.com/moby/buildkit/version.Version'],
  takes: '3 minutes',
};

export const DOCKER_REGISTRY: Tool = {
  name: 'docker-registry',
  version: '2.8',
  orLater: true,
  versionArgs: ['--version'],
  package: '',
  debian: 'docker-registry',
};

/** Prometheus, its own checker, and its Pushgateway: Debian's, since they are no modules that Go could build. */
export const PROMETHEUS: Tool = {
  name: 'prometheus',
  version: '2.42',
  orLater: true,
  versionArgs: ['--version'],
  package: '',
  debian: 'prometheus',
};
export const PROMTOOL: Tool = { ...PROMETHEUS, name: 'promtool' };
export const PUSHGATEWAY: Tool = {
  name: 'prometheus-pushgateway',
  version: '1.5',
  orLater: true,
  versionArgs: ['--version'],
  package: '',
  debian: 'prometheus-pushgateway',
};

export const NODE_EXPORTER: Tool = {
  ...PUSHGATEWAY,
  name: 'prometheus-node-exporter',
  debian: 'prometheus-node-exporter',
};

export function defineAge(name: 'age' | 'age-keygen'): Tool {
  const stamps = ['main.Version'];
  return { name, version: '1.4', versionArgs: ['--version'], package: `filippo.io/age/cmd/${name}`, stamps };
}

export type KubernetesProgram =
  'kube-apiserver' | 'kube-controller-manager' | 'kube-scheduler' | 'kubeadm' | 'kubelet' | 'kubectl';

const VERSION_ARGS: Record<string, string[]> = {
  kubectl: ['version', '--client'],
  kubeadm: ['version', '--output=short'],
};

export function defineKubernetes(
  name: KubernetesProgram,
  version: KubernetesVersion = KUBERNETES_VERSION,
): Tool {
  const [major, minor] = version.split('.');
  const variable = 'k8s.io/component-base/version';
  return {
    name,
    version,
    versionArgs: VERSION_ARGS[name] ?? ['--version'],
    package: `k8s.io/kubernetes/cmd/${name}`,
    stamps: [`${variable}.gitVersion`, `${variable}.gitMajor=${major}`, `${variable}.gitMinor=${minor}`],
    takes: name === 'kube-apiserver' ? '5 minutes' : '1 minute',
    kubernetes: true,
    ...(name === 'kube-apiserver' && { conda: 'kubernetes-server' }),
  };
}
