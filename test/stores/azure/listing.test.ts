import { testListing } from '../cloud-listing.ts';
import { openAzure } from './setup.ts';

testListing('Azure Blob Storage', {
  type: 'application/xml',
  write: ({ names = [], size, next }) => {
    const length = size === undefined ? '' : `<Content-Length>${size}</Content-Length>`;
    const blobs = names.map((name) => `<Blob><Name>${name}</Name><Properties>${length}</Properties></Blob>`);
    const marker =
      next === undefined ? '<NextMarker />' : `<NextMarker>${next.replace('&', '&amp;')}</NextMarker>`;
    return `\uFEFF<?xml version="1.0" encoding="utf-8"?><EnumerationResults ServiceEndpoint="x"><Blobs>${blobs.join('')}</Blobs>${marker}</EnumerationResults>`;
  },
  open: (url) => openAzure(url),
});
