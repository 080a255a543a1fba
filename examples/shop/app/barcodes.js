/**
 * The standard forms of a barcode. A scanner and a supplier's list often differ in them. All of these are one product:
 *
 *     042100005264  0042100005264  00042100005264   UPC-A, EAN-13 and GTIN-14 differ in their leading zeros
 *     04252614                                      UPC-E, which omits zeros in the middle
 *     42100005264   4252614                         a spreadsheet has dropped the leading zeros
 *     ]E00042100005264                              the scanner adds an AIM symbology identifier
 *     (01)00042100005264(10)A7                      GS1 element strings, also without the brackets
 *
 * A code that is short or has a wrong check digit is the shop's own. It has no other form, so `42` is not `0042`.
 */

/** That of a UPC-E or an EAN-8 that has lost one zero. */
const DIGITS_MIN = 7;

/** Returns what the scanner has read, without an AIM symbology identifier. */
export const codeOf = (text) => text.replace(/^\][A-Za-z][\dA-Za-z](?=.)/, '');

/** Returns the forms in which a list may have this code. There are none unless it is a GTIN. */
export function formsOf(code) {
  const digits = /^(?:\(01\)|01)(\d{14})/.exec(code)?.[1] ?? code;
  if (!/^\d+$/.test(digits) || digits.length < DIGITS_MIN || digits.length > 14) return [];
  // Eight digits may be an EAN-8 or a UPC-E. Often the check digit fits only one of them.
  const gtins = [digits, ...upcAOf(digits.padStart(8, '0'))].map((each) => each.padStart(14, '0')).filter(isChecked);
  const forms = gtins.flatMap((gtin) => [gtin, ...upcEsOf(gtin)]).flatMap(withFewerZeros);
  return [...new Set(forms)];
}

function isChecked(gtin) {
  const sum = Array.from(gtin, (digit, i) => Number(digit) * (i % 2 === 0 ? 3 : 1)).reduce((a, b) => a + b);
  return sum % 10 === 0;
}

function withFewerZeros(digits) {
  const isLonger = digits.startsWith('0') && digits.length > DIGITS_MIN;
  return [digits, ...(isLonger ? withFewerZeros(digits.slice(1)) : [])];
}

/** The seventh digit of a UPC-E says where the zeros were. Returns one UPC-A, or none if this is no UPC-E. */
function upcAOf(upcE) {
  if (!/^0\d{7}$/.test(upcE)) return [];
  const [kind, check] = [Number(upcE[6]), upcE[7]];
  if (kind <= 2) return [`${upcE.slice(0, 3)}${kind}0000${upcE.slice(3, 6)}${check}`];
  if (kind <= 4) return [`${upcE.slice(0, kind + 1)}00000${upcE.slice(kind + 1, 6)}${check}`];
  return [`${upcE.slice(0, 6)}0000${kind}${check}`];
}

/** Tries each place for the zeros, and keeps what expands to this GTIN again. */
function upcEsOf(gtin) {
  const upcA = gtin.slice(2);
  const bodies = [
    upcA.slice(0, 3) + upcA.slice(8, 11) + upcA[3],
    `${upcA.slice(0, 4)}${upcA.slice(9, 11)}3`,
    `${upcA.slice(0, 5)}${upcA[10]}4`,
    upcA.slice(0, 6) + upcA[10],
  ];
  return bodies.map((body) => body + upcA[11]).filter((upcE) => `00${upcAOf(upcE)[0]}` === gtin);
}
