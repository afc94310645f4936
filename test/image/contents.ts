import type { Image } from './build.ts';
import { runContainer } from './container.ts';

interface ImageContents {
  /** `mode` has the type and the permissions. */
  files: { path: string; uid: number; gid: number; mode: number }[];
  notices: string;
  /** The dpkg status file of each Debian package. */
  statuses: string[];
  /** The address that `localhost` resolves to. */
  localhost: string;
}

const SCRIPT = `
  const list = (folder, recursive) => fs.readdirSync(folder, { recursive }).map((name) => path.join(folder, name));
  const read = (file) => fs.readFileSync(file, 'utf8');
  const isOwn = (folder) => !['/dev', '/proc', '/sys'].includes(folder) && fs.lstatSync(folder).isDirectory();
  const files = list('/').flatMap((top) => [top, ...(isOwn(top) ? list(top, true) : [])]).map((file) => {
    const { uid, gid, mode } = fs.lstatSync(file);
    return { path: file, uid, gid, mode };
  });
  const notices = read('/app/THIRD-PARTY-NOTICES.txt');
  const statuses = list('/var/lib/dpkg/status.d').map(read);
  dns.lookup('localhost', (_, localhost) => console.log(JSON.stringify({ files, notices, statuses, localhost })));
`;

/** Reads the image from the inside, with its own Node. */
export async function readImageContents(image: Image): Promise<ImageContents> {
  const { code, stdout, stderr } = await runContainer(image, { user: '0', program: ['node', '-e', SCRIPT] });
  if (code !== 0) throw new Error(`the image could not be read: ${stderr}`);
  return JSON.parse(stdout);
}
