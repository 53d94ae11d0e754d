import crypto, { createHash, createHMAC } from 'k6/crypto';
import { show } from './lib/show.js';

const ENCODINGS = ['hex', 'base64', 'base64url', 'base64rawurl'];
const longKey = new Uint8Array(200).fill(7).buffer;

function inSteps(hasher) {
  const results = [hasher.digest('hex'), hasher.update('é'), hasher.digest('hex')];
  hasher.update(new Uint8Array([0, 255]).buffer);
  return [
    ...results,
    ...ENCODINGS.map((name) => hasher.digest(name)),
    [...new Uint8Array(hasher.digest('binary'))],
  ];
}

export default function () {
  for (const name of [
    'md4',
    'md5',
    'ripemd160',
    'sha1',
    'sha256',
    'sha384',
    'sha512',
    'sha512_224',
    'sha512_256',
  ]) {
    show({
      [name]: () => [crypto[name]('abc', 'hex'), crypto.hmac(name, '', 'abc', 'hex')],
      [`${name} in steps`]: () =>
        [createHash(name), createHMAC(name, 'key'), createHMAC(name, longKey)].map(inSteps),
    });
  }
  show({
    noEncoding: () => createHash('md5').digest(),
    number: () => createHash('md5').update(1),
    noKey: () => createHMAC('md5'),
    unknown: () => createHMAC('sha3', 'key'),
    unknownAtOnce: () => crypto.hmac('sha3', 'key', 'abc', 'hex'),
  });
}
