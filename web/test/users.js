// Adds stored users, and connects as them.
import { asker } from './browser.js'
import { connect } from './mqtt.js'

/**
 * Returns a function that adds a user and connects its client, until the end of the test.
 *
 * @param {import('node:test').TestContext} t
 * @param {import('./program.js').Program} program it must listen without TLS
 * @param {import('puppeteer-core').Page} page
 */
export const userAdder =
  (t, program, page) =>
  async (/** @type {string} */ user, kind = 'app') => {
    const { password } = await asker(page)('/access/users', 'POST', { user, kind, plain: true })
    const client = await connect(program.mqtt, user, { user, password })
    t.after(() => client.socket.destroy())
    return client
  }
