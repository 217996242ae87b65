import * as format from '../../js/format.js'
import { equal } from './equal.js'

/**
 * @param {(value: any) => string} write
 * @param {[any, string][]} cases
 */
const each = (write, cases) => () =>
  equal(
    cases.map(([value]) => [value, write(value)]),
    cases,
  )

export default {
  count: each(format.count, [
    [0, '0'],
    [4.25, '4.3'],
    [100_000, '100,000'],
  ]),
  plural: each(
    (n) => format.plural(n, 'probe'),
    [
      [0, '0 probes'],
      [1, '1 probe'],
      [1200, '1,200 probes'],
    ],
  ),
  brief: each(format.brief, [
    [999, '999'],
    [999.9, '1 k'],
    [1234, '1.2 k'],
    [9999, '10 k'],
    [98_214, '98 k'],
    [999_999, '1 M'],
    [2.5e9, '2.5 G'],
  ]),
  rate: each(format.rate, [
    [0, '0/s'],
    [NaN, '0/s'],
    [1500, '1.5 k/s'],
    [0.02, '1.2/min'],
    [1 / 3600, '1/h'],
    [1 / 86_400, '1/day'],
  ]),
  ms: each(format.ms, [
    [0.42, '0.42 ms'],
    [42.4, '42 ms'],
    [999.6, '1.0 s'],
    [1500, '1.5 s'],
    [61_000, '61 s'],
  ]),
  'percent never rounds up': each(format.percent, [
    [100, '100 %'],
    [99.99999, '99.999 %'],
    [99.95, '99.95 %'],
    [50, '50.0 %'],
    [0, '0 %'],
    [0.01, '0.0 %'],
  ]),
  bytes: each(format.bytes, [
    [0, '0 B'],
    [999, '999 B'],
    [1000, '1.0 KB'],
    [65_535, '66 KB'],
    [999_999, '1.0 MB'],
  ]),
  span: each(format.span, [
    [-1, '0 s'],
    [59.6, '1 min'],
    [7800, '2 h 10 min'],
    [86_400, '1 day'],
    [200_000, '2 days'],
  ]),
  'names show what is invisible, and end': each(format.name, [
    ['<b>Küche 🏠</b>', '<b>Küche 🏠</b>'],
    ['a\u202eb\u0007c\nd\u2066\ufeff', 'a\ufffdb\ufffdc\ufffdd\ufffd\ufffd'],
    ['\ud800x', '\ufffdx'],
    ['🏠'.repeat(65_536), `${'🏠'.repeat(200)}…`],
    ['x'.repeat(200), 'x'.repeat(200)],
  ]),
  'short names keep their ends': each(
    (text) => format.shortName(text, 12),
    [
      ['greenhouse 1', 'greenhouse 1'],
      ['greenhouse 12', 'green…use 12'],
      [`${'🏠'.repeat(20)}\u202e`, `${'🏠'.repeat(5)}…${'🏠'.repeat(5)}\ufffd`],
    ],
  ),
}
