/** A name that no member has. The client's requests are replaced, so that no host name is looked up. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { urlOfNode } from '../../../bin/access/members.ts';
import { Client, type Member } from '../../../src/api/client/index.ts';

test('an unknown name is a host if that answers, and otherwise the error lists the members', async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  const members = [{ name: 'm1' }, { name: 'm2' }, { name: 'old', status: 'removed' }, { name: 'tab', role: 'leaf' }];
  vi.spyOn(Client.prototype, 'members').mockResolvedValue(
    members.map((member, i) => ({ node: String(i).repeat(32), role: 'member', ...member }) as Member),
  );
  const status = vi.spyOn(Client.prototype, 'status');
  const find = () => urlOfNode('mx', { url: 'http://127.0.0.1' });
  status.mockRejectedValue({ code: 'Unreachable', message: 'Host name not found.' });
  await expect(find()).rejects.toMatchObject({
    code: 'Unreachable',
    exitCode: 3,
    message: expect.stringMatching(/^No member is called 'mx'.*Host name not found/),
    hint: expect.stringContaining('Members: m1, m2.'),
  });
  status.mockRejectedValue({ code: 'TokenRequired', status: 401 });
  expect(await find()).toBe('mx');
  status.mockResolvedValue({} as never);
  expect(await find()).toBe('mx');
});
