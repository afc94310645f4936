import dns from 'node:dns';

// Importing this file resolves every name to loopback. gRPC uses the promises API.

const { lookup } = dns;
Object.assign(dns, {
  lookup: (_: string, options: object, done: () => void) => lookup('127.0.0.1', options, done),
});
Object.assign(dns.promises, { lookup: async () => [{ address: '127.0.0.1', family: 4 }] });
