// Follows a sink through an outage and a rejection, in Chromium.
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { click, logIn, looksRight, notified, openView, showsAll, textOf, visit } from './browser.js'
import { freePort, Program } from './program.js'

test('the view Forwards', async (t) => {
  let status = 401
  const port = await freePort()
  const service = createServer((request, answer) =>
    answer.writeHead(request.url === '/well' ? 200 : status).end(),
  )
  service.listen(port, '127.0.0.1')
  const folder = await mkdtemp(join(tmpdir(), 'myelin-web-'))
  t.after(() => rm(folder, { recursive: true }))
  t.after(() => service.close().closeAllConnections())
  const config = join(folder, 'myelin.yaml')
  const sinks = [
    {
      name: 'hook',
      topics: ['home/{thing}'],
      data: 'text == "none" ? nil : text',
      http: { url: `http://127.0.0.1:${port}/{thing}` },
    },
  ]
  await writeFile(config, JSON.stringify({ listeners: [`tcp://127.0.0.1:${await freePort()}`], sinks }))
  const program = await Program.start(undefined, ['--config', config])
  const page = await visit(t, program)

  await t.test('shows a destination that refuses the forward', async () => {
    await program.ctl('message', 'publish', 'home/<b>door', 'open')
    await showsAll(page, 'hook cannot deliver to its webhook', '401', 'Messages waiting: 1.')
    await openView(page, 'forwards')
    await showsAll(page, 'hook cannot deliver to its webhook', '401', 'defined in myelin.yaml')
    assert.doesNotMatch(await textOf(page), /Edit|Remove/)
    await click(page, 'button', 'Pause')
    await showsAll(page, 'hook is paused')
  })

  await t.test('shows a rejected message, and sends it again', async () => {
    status = 400
    for (const level of ['1', '2', '3']) await program.ctl('message', 'publish', 'home/well', level)
    await click(page, 'button', 'Resume')
    await showsAll(page, '1 rejected')
    await click(page, 'a', '1 rejected')
    await showsAll(page, 'home/<b>door', '400')
    await looksRight(page, 'forwards')
    await click(page, 'button', 'Pause')
    await click(page, 'button', 'Resume')
    await showsAll(page, 'Not all delivered', 'hook has 1 dead letter')
    assert.doesNotMatch(await textOf(page), /cannot forward/)
    status = 200
    await click(page, 'button', 'Retry all')
    await notified(page, 'Queued 1 dead letter again.')
    await showsAll(page, 'Up to date', 'The dead-letter queue is empty.')
  })

  await t.test('does not warn of a message without a value', async () => {
    await program.ctl('message', 'publish', 'home/well', 'none')
    await showsAll(page, '1 skipped: no value')
  })

  await t.test('shows a lone refused message, and skips no other', async () => {
    status = 400
    await program.ctl('message', 'publish', 'home/window', '<i>first')
    await showsAll(page, 'hook cannot deliver to its webhook', 'First in the queue: home/window', '<i>first')
    assert.doesNotMatch(await textOf(page), /cannot reach/)
    await looksRight(page, 'forwards-stuck')
    await click(page, 'button', 'Skip…')
    await showsAll(page, 'Skip this message?')
    await looksRight(page, 'forwards-skip')
    await program.ctl('forward', 'skip', 'hook')
    await program.ctl('message', 'publish', 'home/gate', 'second'.repeat(500))
    await showsAll(page, 'First in the queue: home/gate', 'The beginning of 3,000 bytes')
    await click(page, 'dialog button', 'Skip')
    await showsAll(page, 'no longer the first in the queue')
    await click(page, 'dialog button', 'Cancel')
    await click(page, 'button', 'Skip…')
    await click(page, 'dialog button', 'Skip')
    await showsAll(page, '2 rejected', '0 waiting')
  })

  await t.test('is not up to date with dead letters after a restart', async () => {
    await program.stop()
    await program.run()
    await logIn(page, program)
    await openView(page, 'forwards', 'rejected=hook')
    await showsAll(page, 'hook has 2 dead letters', 'Not all delivered', 'the last error was: 127.0.0.1')
    assert.doesNotMatch(await textOf(page), /Up to date/)
    await looksRight(page, 'forwards-dead')
  })

  await t.test('discards the dead letters that were confirmed', async () => {
    await click(page, 'button', 'Discard all…')
    await showsAll(page, 'Discard 2 dead letters?')
    await looksRight(page, 'forwards-discard')
    await program.ctl('message', 'publish', 'home/late', 'third')
    await showsAll(page, 'First in the queue: home/late')
    await program.ctl('forward', 'skip', 'hook')
    await click(page, 'dialog button', 'Discard')
    await notified(page, 'Discarded 2 dead letters.')
    await showsAll(page, 'hook has 1 dead letter', '2 dead letters discarded', 'home/late')
  })
})
