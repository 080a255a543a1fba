/** What file connections can hold on a member: its connections, its send buffers and its open requests. */
import { expect, test } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import { decodeFileMessage, encodeFileMessage } from '../../../../src/core/protocol/file-messages.ts';
import {
  CHUNK_BYTES,
  FILES_QUERY,
  type FileHeader,
  OFFERED_REQUESTS_MAX,
  REQUESTS_MAX,
} from '../../../../src/core/protocol/files.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import type { Store } from '../../../../src/index.ts';
import { Channels, CARRIER_WINDOW_BYTES } from '../../../../src/platform/transport/channels.ts';
import { BUFFER_BYTES_MAX, type Connection } from '../../../../src/platform/transport/contract.ts';
import { contentsOf, openMember } from '../../../support/features/files.ts';
import { afterEachTidy, later, until } from '../../../support/stores.ts';

afterEachTidy();

/** The member's end of a connection, whose peer reads only when the test empties `bufferedBytes`. */
class End implements Connection {
  readonly remote = 'test';
  readonly sent: Uint8Array[] = [];
  bufferedBytes = 0;
  closeCode: string | undefined;
  onMessage: (bytes: Uint8Array) => void = () => {};
  onClose: (code: string, reason: string) => void = () => {};

  send(bytes: Uint8Array): void {
    this.sent.push(bytes);
    this.bufferedBytes += bytes.length;
    if (this.bufferedBytes > BUFFER_BYTES_MAX) this.close('TooSlow');
  }

  close(code: string): void {
    if (this.closeCode === undefined) queueMicrotask(() => this.onClose(code, ''));
    this.closeCode ??= code;
  }

  receive(header: FileHeader): void {
    if (this.closeCode === undefined) this.onMessage(encodeFileMessage(header));
  }
}

function connect(member: Store): End {
  const end = new End();
  later(() => end.close('Lost'));
  hostOf(member).context?.features.files?.serverFor?.(`/?${FILES_QUERY}`)?.accept(end);
  return end;
}

/** Returns a function that opens a connection and requests that many chunks. */
async function setUpReads(): Promise<(count: number) => End> {
  const member = await openMember();
  const { key, file, hash } = await filesOf(member).put('a', contentsOf(OFFERED_REQUESTS_MAX * CHUNK_BYTES));
  return (count) => {
    const end = connect(member);
    for (let index = 0; index < count; index++) end.receive({ key, file, hash, type: 'read', index, id: index + 1 });
    return end;
  };
}

test('1,000 devices are served in turn, because the connection that has been idle longest gives way', async () => {
  const member = await openMember();
  const [busy, resumed] = [connect(member), connect(member)];
  resumed.receive({ type: 'idle' });
  resumed.receive({ id: 1, type: 'current' });
  const ends = Array.from({ length: 1_000 }, () => {
    const end = connect(member);
    end.receive({ type: 'idle' });
    return end;
  });
  expect(ends.every(({ sent }) => sent.length === 1)).toBe(true);
  expect(ends.map(({ closeCode }) => closeCode)).toEqual(ends.map((_, i) => (i < 1_000 - 254 ? 'Refused' : undefined)));
  expect([busy.closeCode, resumed.closeCode]).toEqual([undefined, undefined]);
});

test('a leaf that reads slowly gets a whole window in order, without overflowing the send buffer', async () => {
  const end = (await setUpReads())(OFFERED_REQUESTS_MAX);
  while (end.sent.length <= OFFERED_REQUESTS_MAX) {
    await until(() => end.bufferedBytes > 0);
    expect(end.bufferedBytes).toBeLessThan((REQUESTS_MAX + 2) * CHUNK_BYTES);
    end.bufferedBytes = 0;
  }
  const answers = end.sent.slice(1).map(decodeFileMessage);
  expect(answers.map(({ header, bytes }) => [header['id'], bytes.length])).toEqual(
    answers.map((_, i) => [i + 1, CHUNK_BYTES]),
  );
});

test('wide windows share one limit, which spares narrow ones and is freed when connections close', async () => {
  const read = await setUpReads();
  const wide = Array.from({ length: 20 }, () => read(OFFERED_REQUESTS_MAX));
  expect(wide.map(({ closeCode }) => closeCode).slice(17)).toEqual([undefined, 'Refused', 'Refused']);
  expect(read(REQUESTS_MAX).closeCode).toBeUndefined();
  for (const end of wide) end.close('Lost');
  await until(() => wide.every(({ sent }) => sent.length > REQUESTS_MAX));
  await until(() => read(OFFERED_REQUESTS_MAX).closeCode === undefined);
});

test('the wide window of a carrier does not overflow its send buffer', () => {
  const end = new End();
  const channels = new Channels(end, { windowBytes: CARRIER_WINDOW_BYTES });
  for (let space = 0; space < 8; space++) {
    const channel = channels.open(new Uint8Array(16), FILES_QUERY);
    for (let i = 0; i < REQUESTS_MAX; i++) channel.send(new Uint8Array(CHUNK_BYTES));
  }
  expect(end.closeCode).toBeUndefined();
});
