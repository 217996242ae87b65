import { equal } from './equal.js'

const status = '<main class="status"><header><h1>All services are operational.</h1></header></main>'

export default {
  async 'the status page says when it has lost contact, and recovers'() {
    const { fetch, setInterval } = globalThis
    const { timeout } = AbortSignal
    let renew = async () => {}
    /** @type {(typeof fetch)[]} */
    const failures = [
      () => Promise.reject(new Error('no network')),
      async () => new Response('Bad gateway', { status: 502 }),
      async () => new Response('<main><h1>Sign in</h1></main>'),
      async (_, init) =>
        init?.signal?.aborted ? Promise.reject(new Error('too late')) : new Response(status),
    ]
    /** @param {typeof fetch} answer */
    async function headlineAfter(answer) {
      globalThis.fetch = answer
      await renew()
      return document.querySelector('h1')?.textContent
    }
    try {
      document.body.replaceChildren(...new DOMParser().parseFromString(status, 'text/html').body.children)
      Object.assign(globalThis, { setInterval: (/** @type {typeof renew} */ run) => (renew = run) })
      AbortSignal.timeout = () => AbortSignal.abort()
      await import(new URL('../../js/status.js', import.meta.url).href)
      for (const failure of failures) {
        equal(await headlineAfter(failure), 'No contact with the server.')
        equal(await headlineAfter(async () => new Response(status)), 'All services are operational.')
      }
    } finally {
      Object.assign(globalThis, { fetch, setInterval })
      AbortSignal.timeout = timeout
      document.body.replaceChildren()
    }
  },
}
