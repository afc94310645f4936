import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { REPOSITORY } from '../util/repository.ts';

/** The parts of a service in docs/browse/compose.yaml that tests read. */

export interface Service {
  image: string;
  user: string;
  read_only: boolean;
  cap_drop: string[];
  cap_add?: string[];
  security_opt: string[];
  network_mode?: string;
  pid?: string;
  ports?: string[];
  command: string | string[];
  environment?: Record<string, string | null>;
  volumes?: (string | { source: string; target: string; read_only: boolean })[];
  depends_on?: Record<string, { condition: string }>;
}

export const COMPOSE_TEXT = await readFile(join(REPOSITORY, 'docs/browse/compose.yaml'), 'utf8');
const file: { services: Record<string, Service> } = parse(COMPOSE_TEXT, { merge: true });
export const { services: SERVICES } = file;

/** Expands variables as Compose does when none is set. */
export const expandDefaults = (value: string): string =>
  value.replaceAll(/\$\{\w+:-([^}]*)\}/g, '$1').replaceAll(/\$\{\w+:\+([^}]*)\}/g, '$1');
