/** A member with two known devices, for the operator's view of the recovery window. */
import { generateKey, issueToken, type Store } from '../../../src/index.ts';
import { openStore, temporaryDir } from '../stores.ts';

/** Users' text, which must stay text in a page and on a terminal. */
export const ODD_NAME = '<img src=x> till';
const ODD_USER = '<b>bob</b>\u2028';

/** The device "phone" of ann is connected. The device `ODD_NAME` of `ODD_USER` is off. */
export async function memberWithDevices(): Promise<{ member: Store; url: string; userToken: string }> {
  const key = generateKey();
  const member = await openStore({ storage: 'memory', key, listen: { port: 0 } });
  const url = `http://127.0.0.1:${member.port}`;
  const tokenOf = (user: string): string => issueToken(key, { user, write: [''] });
  const device = async (name: string, user: string): Promise<Store> => {
    const leaf = await openStore({ dir: temporaryDir(), role: 'leaf', name, token: tokenOf(user), join: [url] });
    await leaf.register(name).set(1);
    await leaf.synced();
    return leaf;
  };
  const [, off] = await Promise.all([device('phone', 'ann'), device(ODD_NAME, ODD_USER)]);
  await off.close();
  return { member, url, userToken: tokenOf('ann') };
}
