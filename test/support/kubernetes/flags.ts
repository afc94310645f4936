import type { KeyPair } from '../tls/pki.ts';

/** The settings of an API server. Paths are as the API server sees them. */
export interface ApiServerSettings {
  /** How it reaches etcd. */
  etcd: { endpoints: string; tls?: { ca: string; cert: string; key: string } | undefined };
  /** The address that it listens on and advertises. */
  bind: string;
  advertise: string;
  port: string | number;
  /** The CA of its clients and of kubelets. */
  ca: string;
  /** The certificate that it presents to clients. */
  serving: KeyPair;
  /** The key pair that signs service account tokens. */
  tokens: KeyPair;
  /** The certificate that it presents to kubelets. */
  kubeletClient: KeyPair;
}

export function buildApiServerFlags(settings: ApiServerSettings): string[] {
  const { etcd, bind, advertise, port, ca, serving, tokens, kubeletClient } = settings;
  return [
    `--etcd-servers=${etcd.endpoints}`,
    ...(etcd.tls
      ? [`--etcd-cafile=${etcd.tls.ca}`, `--etcd-certfile=${etcd.tls.cert}`, `--etcd-keyfile=${etcd.tls.key}`]
      : []),
    `--bind-address=${bind}`,
    `--secure-port=${port}`,
    `--advertise-address=${advertise}`,
    '--endpoint-reconciler-type=none', // a loopback address is not a valid endpoint
    '--service-cluster-ip-range=10.96.0.0/24',
    `--client-ca-file=${ca}`,
    `--tls-cert-file=${serving.cert}`,
    `--tls-private-key-file=${serving.key}`,
    '--service-account-issuer=https://kubernetes.default.svc',
    `--service-account-key-file=${tokens.cert}`,
    `--service-account-signing-key-file=${tokens.key}`,
    `--kubelet-certificate-authority=${ca}`,
    `--kubelet-client-certificate=${kubeletClient.cert}`,
    `--kubelet-client-key=${kubeletClient.key}`,
    '--kubelet-preferred-address-types=InternalIP',
    '--authorization-mode=Node,RBAC',
    '--enable-admission-plugins=NodeRestriction',
    '--allow-privileged=true',
  ];
}

/** The controller manager's settings, other than the API server and listen addresses that every component gets. */
export interface ControllerManagerSettings {
  /** The key that signs the tokens of service accounts. */
  tokenKey: string;
  /** The CA with which pods verify the API server. */
  ca: string;
}

export function buildControllerManagerFlags({ tokenKey, ca }: ControllerManagerSettings): string[] {
  return [
    `--service-account-private-key-file=${tokenKey}`,
    `--root-ca-file=${ca}`,
    '--use-service-account-credentials=true',
    '--kube-api-qps=300', // the defaults make a new cluster wait for its first service accounts
    '--kube-api-burst=600',
  ];
}
