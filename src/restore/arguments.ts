/** The arguments of `restore`. */
export interface RestoreArguments {
  /** `latest`, a backup's name, or a file. */
  which: string | undefined;
  /** Selects the newest backup before this time. */
  before: Date | undefined;
  /** Restores into this empty directory instead of the node. */
  into: string | undefined;
  /** The directory that holds the node's files. */
  root: string | undefined;
  join: boolean;
  /** The argument of --join: a node of the cluster to join. */
  host: string | undefined;
  fromMember: boolean;
  yes: boolean;
  start: boolean;
  accept: boolean;
  undo: boolean;
  ticket: string | undefined;
  replaceHealthy: boolean;
  anotherCluster: boolean;
  initialCluster: string | undefined;
}
