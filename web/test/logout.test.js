// Logging out ends every login that came from the browser, and leaves nothing for its next user.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { click, logIn, newPage, notified, openView, showsAll, textOf, visit } from './browser.js'
import { Program, until } from './program.js'

/** @import { Page } from 'puppeteer-core' */

/** @param {Page} page */
async function logOut(page) {
  await click(page, 'button', 'Log out')
  await page.waitForSelector('#token')
}

/** @param {Page} page @param {string} token */
async function logInWith(page, token) {
  await page.locator('[name=token]').fill(token)
  await click(page, 'button', 'Log in')
  await page.waitForSelector('main .view')
}

/** Logs another browser in with a link from the settings. @param {Page} page */
async function logPhoneIn(page) {
  await openView(page, 'settings')
  await click(page, 'button', 'Show a link')
  const link = await page.waitForSelector('.offer .link')
  const phone = await newPage(await page.browser().createBrowserContext())
  await phone.goto(String(await link?.evaluate((it) => it.textContent)))
  await phone.waitForSelector('main.now .view h1')
  return phone
}

test('logging out', async (t) => {
  const program = await Program.start(undefined, ['--identity-enabled', '--http-open', 'health'])
  // A link for another browser needs an address other than the loopback.
  await program.stop()
  program.flags.push('--http-public-url', `http://mqtt.test:${program.http}`)
  await program.run()
  const page = await visit(t, program)
  const staff = await program.ctl('token', 'add', 'staff', '--role', 'admin')

  await t.test('ends the login of a phone, also after a new link was used', async () => {
    const phone = await logPhoneIn(page)
    await logIn(page, program)
    await phone.reload()
    await openView(phone, 'tokens')
    await logOut(page)
    await showsAll(phone, 'Your session has ended.')
  })

  await t.test('ends the login of a phone that came from an API token, which stays valid', async () => {
    await logInWith(page, staff)
    const phone = await logPhoneIn(page)
    await logOut(page)
    await showsAll(phone, 'Your session has ended.')
  })

  await t.test('ends the login of a phone, also after a token was entered in an older tab', async () => {
    const older = await newPage(page.browser())
    await older.goto(page.url())
    await older.waitForSelector('#token')
    await page.bringToFront()
    await logIn(page, program)
    const phone = await logPhoneIn(page)
    await older.bringToFront()
    await logInWith(older, staff)
    await logOut(older)
    await older.close()
    await page.bringToFront()
    await page.waitForSelector('#token')
    await showsAll(phone, 'Your session has ended.')
  })

  await t.test('elsewhere deletes the keys for encrypted payloads', async () => {
    await logIn(page, program)
    const phone = await logPhoneIn(page)
    const hasKeys = () =>
      phone.evaluate(async () => (await indexedDB.databases()).some((it) => it.name === 'myelin-keys'))
    await phone.evaluate(async () => {
      const request = indexedDB.open('myelin-keys') // without HTTPS, the web UI cannot add keys itself
      await new Promise((resolve) => request.addEventListener('success', resolve))
      request.result.close()
    })
    assert.equal(await hasKeys(), true)
    await logOut(page)
    await showsAll(phone, 'Your session has ended.')
    assert.equal(await hasKeys(), false)
  })

  await t.test('leaves no published message and no secret, in any tab', async () => {
    await logInWith(page, staff)
    await openView(page, 'topics')
    await click(page, 'button', 'Publish…')
    await page.locator('dialog [name=topic]').fill('lock/code')
    await page.locator('dialog [name=payload]').fill('open sesame')
    await click(page, 'dialog button', 'Publish')
    await notified(page, 'Published to lock/code.')
    const second = await newPage(page.browser())
    await second.goto(page.url())
    await openView(second, 'tokens')
    await second.locator('[name=name]').fill('grafana')
    await click(second, 'button', 'Add a token')
    const secret = String(
      await (await second.waitForSelector('.secret pre'))?.evaluate((it) => it.textContent),
    )

    await page.bringToFront()
    await logOut(page)
    assert.equal(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage])), '[{},{}]')
    await second.bringToFront()
    await logInWith(second, staff)
    await showsAll(second, 'grafana')
    assert.ok(!(await textOf(second)).includes(secret), 'the token is still shown')
    await logOut(second)
    await second.close()
  })

  await t.test('ends a packet capture', async () => {
    /** @type {Set<unknown>} */
    const open = new Set()
    await logInWith(page, staff)
    const network = await page.createCDPSession()
    await network.send('Network.enable')
    network.on('Network.requestWillBeSent', (it) => it.request.url.includes('/tap') && open.add(it.requestId))
    network.on('Network.loadingFailed', (it) => open.delete(it.requestId))
    page.on('domcontentloaded', () => open.clear()) // the requests of a document end with it
    await openView(page, 'wire', 'topic=a')
    await click(page, 'button', 'Watch')
    await until('it captures', async () => open.size > 0)
    await logOut(page)
    await until('the capture has ended', async () => open.size === 0)
  })
})
