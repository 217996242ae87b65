import { svg } from '../dom.js'

/** The logo: a nerve fibre with its myelin sheath. */
export const logo = () =>
  svg(
    'svg',
    { viewBox: '0 0 32 16', 'aria-hidden': 'true', class: 'logo' },
    svg('path', { d: 'M0 7.25h32v1.5H0z' }),
    [2, 12, 22].map((x) => svg('rect', { x, y: 2, width: 8, height: 12, rx: 2.5 })),
  )
