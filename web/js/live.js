// Current answers for this tab.
//
// A browser opens only six connections to a host. So only the tab that was looked at last reads a stream. Other visible
// tabs poll, and hidden ones ask nothing. A worker cannot serve them all: Chromium refuses it a new connection to a
// server whose certificate the user has only accepted.
import { base, token } from './api.js'
import { Feed } from './feed.js'

/** @import { Message } from './feed.js' */

/**
 * Creates this tab's feed, which passes its messages to `tell`. Returns a function that sets the paths to watch.
 *
 * @param {(message: Message) => void} tell
 * @returns {(paths: string[], retry?: boolean) => void}
 */
export function connect(tell) {
  const feed = new Feed(base, tell)
  const otherTabs = new BroadcastChannel(base)
  /** @type {string[]} */
  let wanted = []
  const update = () => feed.watch(document.hidden ? [] : wanted, token.get())
  const takeStream = () => {
    if (!document.hidden) otherTabs.postMessage('this tab reads the stream')
    feed.allowStream(!document.hidden)
    update()
  }
  otherTabs.onmessage = () => feed.allowStream(false)
  document.addEventListener('visibilitychange', takeStream)
  addEventListener('focus', takeStream)
  addEventListener('storage', update) // another tab has logged in or out
  takeStream()
  return (paths, retry) => {
    wanted = paths
    update()
    if (retry) feed.retry()
  }
}
