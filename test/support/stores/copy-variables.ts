const OF_A_STORE =
  /^(?:AWS_(?:ACCESS_KEY_ID|SECRET_ACCESS_KEY|REGION|ENDPOINT_URL_S3)|AZURE_STORAGE_\w+|STORAGE_EMULATOR_HOST)$/;

/** Sets the variables of a cloud for the second store alone. */
export const toCopyEnv = (env: Record<string, string>): Record<string, string> =>
  Object.fromEntries(
    Object.entries(env).map(([name, value]) => [OF_A_STORE.test(name) ? `BACKUP_COPY_${name}` : name, value]),
  );
