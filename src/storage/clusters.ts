/** The directories of a store that hold backups, one for each cluster. */
export interface ClusterDirectories {
  /** Sorted. */
  readonly names: readonly string[];
  /** Directories that may hold backups, but cannot be read. `problem` is the message of the store's error. */
  readonly unreadable: readonly { readonly name: string; readonly problem: string }[];
}
