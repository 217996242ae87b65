// Opens the page through a proxy that asks for a password of its own.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { test } from 'node:test'
import { click, launch, logIn, newPage, openView, showsAll } from './browser.js'
import { connect } from './mqtt.js'
import { freePort, Program } from './program.js'

test('behind basic authentication', async (t) => {
  const port = await freePort()
  const url = `http://127.0.0.1:${port}`
  const program = await Program.start(undefined, ['--http-public-url', url, '--http-open', 'health'])
  t.after(() => program.remove())
  const authorization = `Basic ${btoa('family:secret')}`
  let questions = 0
  let expired = false
  const proxy = createServer((asked, answer) => {
    if (asked.url === '/sign-in')
      return void answer.writeHead(200, { 'content-type': 'text/html' }).end('<p>Sign in\n\n')
    if (expired) return void answer.writeHead(302, { location: '/sign-in' }).end()
    if (asked.headers.authorization !== authorization) {
      questions++
      return void answer.writeHead(401, { 'www-authenticate': 'Basic realm="home"' }).end()
    }
    const { method, url: path, headers } = asked
    const inner = request({ host: '127.0.0.1', port: program.http, method, path, headers }, (got) =>
      got.pipe(answer.writeHead(got.statusCode ?? 502, got.headers)),
    )
    asked.pipe(inner.on('error', () => answer.destroy()))
  }).listen(port, '127.0.0.1')
  await once(proxy, 'listening')
  t.after(() => proxy.close().closeAllConnections())
  const browser = await launch()
  t.after(() => browser.close())
  const page = await newPage(browser)
  await page.authenticate({ username: 'family', password: 'secret' })

  await logIn(page, program)
  await openView(page, 'devices')
  const lamp = await connect(program.mqtt, 'hall-lamp')
  t.after(() => lamp.end())
  await showsAll(page, 'hall-lamp')

  // The proxy redirects to its login form: the page says so, and no action seems to succeed.
  expired = true
  proxy.closeAllConnections()
  await showsAll(page, 'No contact with Myelin')
  const failure = await page.evaluate(async () => {
    const { send } = await import(new URL('js/api.js', document.baseURI).href)
    return send('POST', '/publish', { topic: 'a' }).catch((/** @type {any} */ it) => it.detail)
  })
  assert.equal(failure, 'A proxy responded instead of Myelin.')
  expired = false
  await page.waitForFunction(() => !document.querySelector('.lost'))

  // A browser forgets the proxy's password when it gets a 401.
  await click(page, 'button', 'Log out')
  await page.locator('[name=token]').fill('wrong')
  await click(page, 'button', 'Log in')
  await showsAll(page, 'Unknown token')
  assert.equal(questions, 1, 'how often the proxy has asked')

  for (const path of ['/metrics', '/api/v1/clients'])
    assert.equal((await fetch(url + path, { headers: { authorization } })).ok, false, path)
})
