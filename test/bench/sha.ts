import { existsSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CACHE } from '../support/tools/tools.ts';

/** Whether programs use the CPU's SHA-256 instructions. */
export type ShaMode = 'on' | 'off';

/**
 * Makes programs on x86 compute SHA-256 as on a CPU without the instructions. Node and OpenSSL: bit 29 of EBX of
 * CPUID's leaf 7, https://docs.openssl.org/3.5/man3/OPENSSL_ia32cap/. Go: `sha` in Go's src/internal/cpu/cpu_x86.go.
 */
const WITHOUT = { OPENSSL_ia32cap: ':~0x20000000', GODEBUG: 'cpu.sha=off' };

const BUILT_ETCD = join(CACHE, 'etcd-3.6');
/** The path of etcd, as `npm run tools` found or built it. */
const ETCD = process.env.ETCD_3_6_BIN ?? (existsSync(BUILT_ETCD) ? BUILT_ETCD : 'etcd');

let env: Record<string, string> = {};

/** The environment for every measured program, both the job and the baseline. */
export const getShaEnv = (): Record<string, string> => env;

/** The CPU flag as Linux prints it: `sha_ni` on x86, `sha2` on AArch64. */
export function findShaFlag(): string | undefined {
  return /^(?:flags|Features)\s*:.*\b(sha_ni|sha2)\b/m.exec(readFileSync('/proc/cpuinfo', 'utf8'))?.[1];
}

/** Parses the `--sha` option. Throws if this CPU cannot do what it requests. On AArch64 nothing is turned off. */
export function parseShaModes(option: string): ShaMode[] {
  const flag = findShaFlag();
  const possible: ShaMode[] = flag === undefined ? ['off'] : flag === 'sha_ni' ? ['on', 'off'] : ['on'];
  const ways = possible.filter((way) => option === 'both' || option === way);
  if (ways.length === 0)
    throw new Error(`--sha ${option} is not possible here; possible: ${possible.join(', ')}`);
  return ways;
}

/**
 * From now on, programs run with or without the instructions. Members too, because etcd hashes every snapshot that it
 * sends. Their environment is fixed, so a script that sets it stands in for etcd: call this before the first one starts.
 */
export async function useSha(sha: ShaMode, folder: string): Promise<void> {
  env = sha === 'off' && findShaFlag() !== undefined ? WITHOUT : {};
  const settings = Object.entries(env).map(([name, value]) => `export ${name}='${value}'\n`);
  const script = join(folder, 'etcd');
  await writeFile(script, `#!/bin/sh\n${settings.join('')}exec '${ETCD}' "$@"\n`, { mode: 0o755 });
  process.env.ETCD_3_6_BIN = script;
}
