import { request } from '../api.js'
import { h } from '../dom.js'
import { bytes } from '../format.js'
import { dialog } from './dialog.js'

/** @import { Problem } from '../api.js' */
/** @import { Page } from '../view.js' */

const drawnEvery = 1000 // milliseconds

/**
 * Saves an answer of the API as a file. A link could not send the token. If it takes long, a dialog shows the progress
 * and can cancel it.
 *
 * @param {Page} page
 * @param {string} path with parameters
 * @param {string} file its name, unless the answer has one
 */
export async function download(page, path, file) {
  const stop = new AbortController()
  /** @type {Blob[]} */
  const parts = []
  let size = 0
  /** @type {ReturnType<typeof dialog> | undefined} */
  let progress
  const timer = setInterval(() => {
    if (progress) return progress.redraw()
    progress = dialog({ title: 'Exporting…', content: () => h('p', `${bytes(size)} so far.`) })
    progress.closed.addEventListener('abort', () => stop.abort())
  }, drawnEvery)
  /** @param {Uint8Array<ArrayBuffer>} part */
  function write(part) {
    parts.push(new Blob([part])) // the browser may keep a Blob on the disk
    size += part.length
  }
  try {
    const answer = await request(path, { signal: stop.signal })
    await answer.body?.pipeTo(new WritableStream({ write }))
    const named = /filename\*?=(?:utf-8'')?([^;]+)/.exec(answer.headers.get('content-disposition') ?? '')
    const type = answer.headers.get('content-type') ?? ''
    save(new Blob(parts, { type }), named ? decodeURIComponent(named[1]) : file)
  } catch (error) {
    if (!stop.signal.aborted)
      page.say(/** @type {Problem} */ (error).detail ?? 'The export was interrupted, so nothing was saved.')
  } finally {
    clearInterval(timer)
    progress?.close()
  }
}

/** Saves a text. A table begins with a byte-order mark, by which Excel knows UTF-8. @param {string} text @param {string} file */
export const saveText = (text, file) =>
  save(new Blob(file.endsWith('.csv') ? ['\ufeff', text] : [text]), file)

/** @param {Blob} content @param {string} file its name */
export function save(content, file) {
  const url = URL.createObjectURL(content)
  const link = document.createElement('a')
  link.href = url
  link.download = file
  link.click()
  URL.revokeObjectURL(url)
}
