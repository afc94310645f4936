import { testListing } from '../cloud-listing.ts';
import { openGcs } from './setup.ts';

testListing('Google Cloud Storage', {
  type: 'application/json',
  write: ({ names = [], size, next }) =>
    JSON.stringify({
      kind: 'storage#objects',
      items: names.map((name) => ({ name, size })),
      nextPageToken: next,
    }),
  open: (url) => openGcs(url),
});
