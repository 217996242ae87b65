// A list of devices gives the same result in the web UI and in `myelin ctl`, however it was saved.
import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { click, looksRight, openView, showsAll, visit } from './browser.js'
import { connect } from './mqtt.js'
import { Program } from './program.js'

test('a list of devices', async (t) => {
  const program = await Program.start(undefined, ['--identity-enabled'])
  const page = await visit(t, program)
  let files = 0
  /** Checks a file in the web UI, and returns what `ctl` says about it. @param {Buffer} bytes */
  async function check(bytes) {
    const file = join(program.folder, `list${files++}.csv`)
    await writeFile(file, bytes)
    await openView(page, 'now')
    await openView(page, 'add', 'import=1')
    await (await page.waitForSelector('input[type=file]'))?.uploadFile(file)
    await click(page, 'button', 'Check')
    return program.ctl('user', 'import', file, '--dry-run').catch((error) => String(error.stderr))
  }
  const table = 'user,password,plain\nküche,grün-und-blau,yes\nflur,rot-und-gelb,yes\n'

  await t.test('is refused if it is in Windows-1252', async () => {
    const problem = 'file:2: it is not UTF-8'
    assert.match(await check(Buffer.from(table, 'latin1')), new RegExp(problem))
    await showsAll(page, problem)
    await looksRight(page, 'import-encoding')
  })

  await t.test('is refused if it has a footer', async () => {
    const problem = '"2 devices" looks like a footer'
    assert.match(await check(Buffer.from(`${table}2 devices,,\n`)), new RegExp(problem))
    await showsAll(page, problem)
  })

  await t.test('may be in UTF-16, with a title, spaces in its header and CR line ends', async () => {
    const saved =
      `\ufeffDevices, May\n\n${table.replace('user,password,plain', 'User Name,Password,Plain,Attribute.Max Temp')}`.replaceAll(
        '\n',
        '\r',
      )
    assert.match(await check(Buffer.from(saved, 'utf16le')), /added\s+2/i)
    await click(page, 'button', 'Import')
    await showsAll(page, 'Imported')
    ;(await connect(program.mqtt, 'a', { user: 'küche', password: 'grün-und-blau' })).end()
  })
})
