import {
  BRANCH,
  HEADER,
  BRANCH_FIELDS,
  LEAF_FIELDS,
  LEAF,
  type Page,
  listPages,
  type Tree,
} from '../tree.ts';
import {
  findBucket,
  damagePointer,
  damageByte,
  type Damage,
  getElement,
  damageBranch,
  damageLeaf,
  setChild,
  findLeaf,
  findMiddlePage,
  getNth,
  findRootPage,
} from './parts.ts';

export const POINTER_DAMAGES: Damage[] = [
  damagePointer(
    'two elements of a branch lead to one page',
    'twice',
    (_, branch) => getElement(branch, 0).child,
  ),
  damagePointer('a branch leads to itself', 'twice', (_, branch) => branch.id),
  damagePointer('a branch leads back to the one above it', 'twice', (_, branch) => getNth(branch.above, -1)),
  damagePointer(
    "a branch leads to another bucket's page",
    'twice',
    (tree) => findRootPage(tree, 'auth') || findRootPage(tree, 'key'),
  ),
  damagePointer('a branch leads to a page behind the last', 'outside', (tree) => tree.pages),
  damagePointer('a branch leads to a meta page', 'outside', () => 1),
  damagePointer(
    'a branch leads to a page whose number needs more than 32 bits',
    'outside',
    () => 2 ** 32 - 1,
  ),
  damagePointer('a branch leads to where nothing begins', 'no-page', (tree) => {
    const page = getNth(tree.stale, 0);
    tree.file.fill(0, page * tree.pageSize, (page + 1) * tree.pageSize);
    return page;
  }),
  damagePointer('a branch leads into the middle of a value', 'no-page', (tree) => {
    const { id } = getNth(
      listPages(tree, 'key', 'leaf').filter(({ overflow }) => overflow > 0),
      -1,
    );
    tree.file.fill(0xab, (id + 1) * tree.pageSize, (id + 1) * tree.pageSize + 16);
    return id + 1;
  }),
  {
    name: 'a branch leads to the page with the wanted number and 2^32 more',
    damage(tree) {
      const branch = findMiddlePage(tree, 'branch');
      const element = getElement(branch, 0);
      setChild(tree, element, 2n ** 32n + BigInt(element.child));
      return { code: 'outside', page: 2 ** 32 - 1, bucket: 'key' };
    },
  },
  {
    name: 'two buckets have one root',
    damage(tree) {
      const root = findRootPage(tree, 'key');
      tree.file.writeBigUInt64LE(BigInt(root), findBucket(tree, 'meta').valueAt);
      return { code: 'twice', page: root, bucket: 'meta' };
    },
  },
  {
    name: 'the root of a bucket is that of the file',
    damage(tree) {
      const root = getNth(tree.live, 0).id;
      tree.file.writeBigUInt64LE(BigInt(root), findBucket(tree, 'key').valueAt);
      return { code: 'twice', page: root, bucket: 'key' };
    },
  },
];

export const OVERFLOW_DAMAGES: Damage[] = [
  damageLeaf('a leaf goes on behind the end of the file', 'overflow-outside', ({ file, pages }, { at, id }) =>
    file.writeUInt32LE(pages - id, at + HEADER.overflow),
  ),
  damageLeaf('a leaf goes on as far as a number can say', 'overflow-outside', ({ file }, { at }) =>
    file.writeUInt32LE(2 ** 32 - 1, at + HEADER.overflow),
  ),
  {
    name: 'a leaf goes on over another one that lives',
    damage(tree) {
      const ids = new Set(tree.live.map(({ id }) => id));
      // Picks a leaf whose next page comes later in key order: that page is then reached twice.
      const leaves = listPages(tree, 'key', 'leaf');
      const location = new Map(leaves.map(({ id }, index) => [id, index]));
      const page = getNth(
        leaves.filter(
          ({ id, overflow }, index) =>
            overflow === 0 && ids.has(id + 1) && (location.get(id + 1) ?? -1) > index,
        ),
        0,
      );
      tree.file.writeUInt32LE(1, page.at + HEADER.overflow);
      return { code: 'twice', page: page.id + 1, bucket: 'key' };
    },
  },
];

export const HEADER_DAMAGES: Damage[] = [
  damageLeaf('a page has the number of another', 'no-page', ({ file }, { at, id }) =>
    file.writeBigUInt64LE(BigInt(id + 1), at),
  ),
  damageLeaf('the upper half of a number is not zero', 'no-page', ({ file }, { at }) =>
    file.writeUInt32LE(1, at + 4),
  ),
  ...[0, 3, 4, 16, 0x102].map((flags) =>
    damageLeaf(`a leaf has the flags ${flags}`, 'no-page', ({ file }, { at }) =>
      file.writeUInt16LE(flags, at + HEADER.flags),
    ),
  ),
  damageLeaf('a leaf has more elements than fit into it', 'element', ({ file }, { at }) =>
    file.writeUInt16LE(0xffff, at + HEADER.count),
  ),
  damageLeaf('a leaf has one element more than it has', 'element', ({ file }, { at, elements }) =>
    file.writeUInt16LE(elements.length + 1, at + HEADER.count),
  ),
  damageBranch('a branch leads nowhere', 'no-children', ({ file }, { at }) =>
    file.writeUInt16LE(0, at + HEADER.count),
  ),
  damageBranch('a branch says that it is a leaf', 'element-kind', ({ file }, { at }) =>
    file.writeUInt16LE(LEAF, at + HEADER.flags),
  ),
  damageLeaf('a leaf says that it is a branch', 'element', ({ file }, { at }) =>
    file.writeUInt16LE(BRANCH, at + HEADER.flags),
  ),
];

const setInLeaf =
  (field: keyof typeof LEAF_FIELDS, value: (was: number, page: Page, tree: Tree) => number, index = 1) =>
  (tree: Tree, page: Page): void => {
    const at = getElement(page, index).at + LEAF_FIELDS[field];
    tree.file.writeUInt32LE(value(tree.file.readUInt32LE(at), page, tree), at);
  };

export const ELEMENT_DAMAGES: Damage[] = [
  damageLeaf(
    'a key lies outside of its page',
    'element',
    setInLeaf('position', (_, __, { pageSize }) => pageSize),
  ),
  damageLeaf(
    'a key lies as far away as a number can say',
    'element',
    setInLeaf('position', () => 2 ** 32 - 1),
  ),
  damageLeaf(
    'a key lies within the table of its page',
    'element',
    setInLeaf('position', () => 0),
  ),
  damageLeaf(
    'a value is longer than its page',
    'element',
    setInLeaf('valueLength', () => 2 ** 32 - 1),
  ),
  damageLeaf(
    'a value is one byte shorter',
    'element',
    setInLeaf('valueLength', (was) => was - 1),
  ),
  damageLeaf(
    'a key is longer than its page',
    'element',
    setInLeaf('keyLength', (_, __, { pageSize }) => pageSize),
  ),
  damageLeaf(
    'a key has no bytes',
    'key-size',
    setInLeaf('keyLength', () => 0),
  ),
  damageLeaf(
    'an element has flags that bbolt does not know',
    'element-kind',
    setInLeaf('flags', () => 2),
  ),
  damageLeaf(
    'a bucket lies in the key space',
    'no-revision',
    setInLeaf('flags', () => 1),
  ),
  damageBranch(
    "the key of a branch's element lies outside of its page",
    'element',
    ({ file, pageSize }, page) =>
      file.writeUInt32LE(pageSize, getElement(page, 1).at + BRANCH_FIELDS.position),
  ),
  damageBranch("the key of a branch's element has no bytes", 'key-size', ({ file }, page) =>
    file.writeUInt32LE(0, getElement(page, 1).at + BRANCH_FIELDS.keyLength),
  ),
];

const swapKeys = ({ file }: Tree, page: Page): void => {
  const [one, other] = [getElement(page, 0), getElement(page, 1)];
  const kept = Buffer.from(file.subarray(one.keyAt, one.keyAt + 17));
  file.copy(file, one.keyAt, other.keyAt, other.keyAt + 17);
  kept.copy(file, other.keyAt);
};

export const KEY_DAMAGES: Damage[] = [
  damageLeaf('two keys of a leaf are in the wrong order', 'key-order', swapKeys),
  damageLeaf('two keys of a leaf are equal', 'key-order', ({ file }, page) =>
    file.copy(file, getElement(page, 1).keyAt, getElement(page, 0).keyAt, getElement(page, 0).keyAt + 17),
  ),
  {
    name: 'the last key of a leaf is behind the first of the next',
    damage(tree) {
      const page = findLeaf(tree);
      tree.file.writeUIntBE(2 ** 40, getElement(page, -1).keyAt + 2, 6);
      // The reader detects this where the walk continues: at the parent branch, or further up.
      const leaves = listPages(tree, 'key', 'leaf');
      const next = getNth(leaves, leaves.findIndex(({ id }) => id === page.id) + 1);
      const shared = page.above.filter((id) => next.above.includes(id));
      return { code: 'out-of-place', page: getNth(shared, -1), bucket: 'key' };
    },
  },
  damageLeaf('the first key of a leaf is before that of its branch', 'out-of-place', ({ file }, page) =>
    file.writeUIntBE(1, getElement(page, 0).keyAt + 2, 6),
  ),
  damageBranch('two keys of a branch are in the wrong order', 'key-order', swapKeys),
  {
    name: "a branch's key is behind the first of its child",
    damage(tree) {
      const branch = findMiddlePage(tree, 'branch', ({ elements }) => elements.length >= 3);
      const element = getElement(branch, 1);
      tree.file.writeUInt8(tree.file.readUInt8(element.keyAt + 16) + 1, element.keyAt + 16);
      return { code: 'out-of-place', page: element.child, bucket: 'key' };
    },
  },
  {
    name: "a branch's key is before the first of its child, and behind all others",
    damage(tree) {
      const branch = findMiddlePage(tree, 'branch', ({ elements }) => elements.length >= 3);
      const element = getElement(branch, 1);
      // Lowers the main revision and raises the sub-revision, so that the key still follows the previous one.
      const at = element.keyAt + 7;
      tree.file.writeUInt8(tree.file.readUInt8(at) - 1, at);
      tree.file.writeUInt8(0xff, element.keyAt + 16);
      return { code: 'out-of-place', page: element.child, bucket: 'key' };
    },
  },
  damageLeaf(
    'a revision has another sign between its parts',
    'no-revision',
    damageByte(({ keyAt }) => keyAt + 8, 0x2d),
  ),
  damageLeaf(
    'a revision is negative',
    'no-revision',
    damageByte(({ keyAt }) => keyAt, 0x80),
  ),
  damageLeaf('a revision has one byte less', 'no-revision', ({ file }, page) => {
    const { at, keyLength, valueLength } = getElement(page, 1);
    file.writeUInt32LE(keyLength - 1, at + LEAF_FIELDS.keyLength);
    file.writeUInt32LE(valueLength + 1, at + LEAF_FIELDS.valueLength);
  }),
];
