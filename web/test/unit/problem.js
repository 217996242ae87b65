import { draw } from '../../js/dom.js'
import { problem, summary } from '../../js/parts/problem.js'
import { equal } from './equal.js'

export default {
  async '"Run now" runs the probe at each location where it fails, and says where it ran'() {
    /** @type {string[]} */
    const sent = []
    const real = globalThis.fetch
    globalThis.fetch = async (url, request) => {
      sent.push(`${request?.method} ${String(url).replace(/.*\/api/, '/api')}`)
      const location = new URL(String(url)).searchParams.get('location')
      return new Response(JSON.stringify({ class: 'ok', location }))
    }
    try {
      const said = new Promise((resolve) => {
        /** @type {any} */
        const page = {
          now: new Date(),
          link: () => '',
          may: () => true,
          say: (/** @type {string} */ text) => text.endsWith('.') && resolve(text),
        }
        /** @type {any} */
        const broken = {
          probe: 'door',
          state: 'failing',
          since: new Date().toISOString(),
          cause: '',
          locations: ['attic', 'barn'],
          works_at: [''],
        }
        const parent = document.createElement('div')
        draw(parent, problem(broken, page))
        parent.querySelector('button')?.click()
      })
      equal(await said, 'door now passes at attic and barn.')
      equal(sent, [
        'POST /api/v1/monitor/probes/door/run?location=attic',
        'POST /api/v1/monitor/probes/door/run?location=barn',
      ])
    } finally {
      globalThis.fetch = real
    }
  },
  'a probe that is not measured has a local time and a hint'() {
    const since = new Date(2026, 11, 22, 17, 50)
    /** @type {any[]} */
    const [stale, page] = [
      { probe: 'door', state: 'stale', since, cause: since.toISOString(), locations: ['barn'] },
      { now: since, link: () => '', may: () => false },
    ]
    const parent = document.createElement('div')
    draw(parent, problem(stale, page))
    equal(
      [...parent.querySelectorAll('.since, p:not(.small)')].map((it) => it.textContent),
      [
        'since 17:50',
        'No result from barn.',
        'Check that the monitor is running there and can send its results.',
      ],
    )
  },
  'the row of a critical alert does not say "warning"'() {
    /** @type {any} */
    const page = { now: new Date(), link: () => '', may: () => false }
    for (const severity of ['warning', 'critical']) {
      /** @type {any} */
      const slow = { probe: 'door', state: 'alert', severity, since: page.now, cause: '', locations: [''] }
      const parent = document.createElement('div')
      draw(parent, problem(slow, page))
      equal(parent.textContent?.includes('warning'), severity === 'warning')
    }
  },
  'the result of "Run now" names what failed'() {
    /** @type {any[]} */
    const all = [
      { location: 'attic', run: { class: 'timeout', message: 'no answer' } },
      { location: 'barn', problem: { status: 503, detail: 'the agent cannot be reached' } },
      { location: '', run: { class: 'ok' } },
    ]
    equal(summary('door', all.slice(0, 1)), 'door still fails at attic: no answer')
    equal(
      summary('door', all),
      'door still fails at attic and barn: no answer. It now passes at this monitor.',
    )
  },
}
