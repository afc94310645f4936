import type { DamageCode } from '../../../../src/bolt/file/page-index.ts';
import type { RecipeName } from '../recipes.ts';
import { type Element, findElement, BRANCH_FIELDS, type Page, listPages, type Tree } from '../tree.ts';

/** Where the reader is expected to detect the damage. */
export interface DamageLocation {
  code: DamageCode;
  page?: number | undefined;
  bucket?: string;
}

/** A single defect in an otherwise valid database. It is written into the file of the tree. */
export interface Damage {
  name: string;
  /** The base database; `deep` by default. */
  base?: RecipeName;
  damage: (tree: Tree) => DamageLocation;
}

export function getNth<T>(list: readonly T[], index: number): T {
  const found = list.at(index);
  if (found === undefined) throw new Error(`the database has no ${index}th of them`);
  return found;
}

/** A page from the middle of the key space, so that there are pages on both sides. */
export function findMiddlePage(
  tree: Tree,
  kind: 'leaf' | 'branch',
  fits: (page: Page) => boolean = () => true,
): Page {
  const pages = listPages(tree, 'key', kind).filter((page) => page.above.length > 0 && fits(page));
  return getNth(pages, Math.floor(pages.length / 2));
}

export const findLeaf = (tree: Tree, elements = 3): Page =>
  findMiddlePage(tree, 'leaf', (page) => page.overflow === 0 && page.elements.length >= elements);

export const getElement = (page: Page, index: number): Element => getNth(page.elements, index);

export const setChild = ({ file }: Tree, { at }: Element, page: bigint | number): void =>
  void file.writeBigUInt64LE(BigInt(page), at + BRANCH_FIELDS.child);

/** The element of the root that holds a bucket. */
export const findBucket = (tree: Tree, bucket: string): Element => findElement(tree, '', bucket).element;

export const findRootPage = (tree: Tree, bucket: string): number =>
  Number(tree.file.readBigUInt64LE(findBucket(tree, bucket).valueAt));

/** Defines a damage to one field of a leaf in the key space. */
export function damageLeaf(
  name: string,
  code: DamageCode,
  change: (tree: Tree, page: Page) => void,
  elements?: number,
): Damage {
  const damage = (tree: Tree): DamageLocation => {
    const page = findLeaf(tree, elements);
    change(tree, page);
    return { code, page: page.id, bucket: 'key' };
  };
  return { name, damage };
}

export function damageBranch(
  name: string,
  code: DamageCode,
  change: (tree: Tree, page: Page) => void,
): Damage {
  const damage = (tree: Tree): DamageLocation => {
    const page = findMiddlePage(tree, 'branch', ({ elements }) => elements.length >= 3);
    change(tree, page);
    return { code, page: page.id, bucket: 'key' };
  };
  return { name, damage };
}

/** Defines a damage to the child pointer of a branch element. */
export function damagePointer(
  name: string,
  code: DamageCode,
  child: (tree: Tree, page: Page) => number,
): Damage {
  const damage = (tree: Tree): DamageLocation => {
    const branch = findMiddlePage(tree, 'branch', ({ elements }) => elements.length >= 3);
    const page = child(tree, branch);
    setChild(tree, getElement(branch, 1), page);
    return { code, page, bucket: 'key' };
  };
  return { name, damage };
}

export const damageByte =
  (place: (element: Element) => number, byte: number, index = 1) =>
  (tree: Tree, page: Page): void =>
    void tree.file.writeUInt8(byte, place(getElement(page, index)));
