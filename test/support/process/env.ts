/** Sets the variables in this process until the scope ends, for the SDK of a store that the test uses directly. */
export function withEnv(env: Record<string, string | undefined>): Disposable {
  const before = Object.fromEntries(Object.keys(env).map((name) => [name, process.env[name]]));
  setEnv(env);
  return { [Symbol.dispose]: () => setEnv(before) };
}

function setEnv(env: Record<string, string | undefined>): void {
  for (const [name, value] of Object.entries(env)) {
    if (value === undefined) delete process.env[name];
    else process.env[name] = value;
  }
}
