// Writes the picture of docs/tasks/home.md: who sends what to whom in the home of `make home`.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { launch } from './browser.js'

const root = new URL('../../', import.meta.url).pathname
const folder = await mkdtemp(join(tmpdir(), 'myelin-home-'))
const home = spawn(join(root, 'bin/home'), ['-data', folder], {
  cwd: root,
  stdio: ['ignore', 'pipe', 'inherit'],
})
const browser = await launch()
try {
  const page = await browser.newPage()
  await page.setViewport({ width: 1280, height: 860 })
  for await (const line of createInterface(home.stdout)) {
    if (!line.includes('http://')) continue
    await page.goto(line.trim())
    break
  }
  await page.evaluate(() => void (location.hash = '#/topology'))
  await page.waitForSelector('main .view > :not(.waiting)')
  await new Promise((resolve) => setTimeout(resolve, 10_000)) // each device has published something
  const picture = await page.screenshot({ type: 'webp', quality: 80 })
  await writeFile(join(root, 'docs/images/home.webp'), picture)
  console.log(`docs/images/home.webp: ${Math.round(picture.length / 1000)} KB`)
} finally {
  await browser.close()
  home.kill('SIGINT')
  await once(home, 'exit')
  await rm(folder, { recursive: true })
}
