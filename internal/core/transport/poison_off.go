//go:build !poison

package transport

// poison is set by a build tag. It makes the server overwrite the read buffer after each Feed, to find handlers that
// keep a part of it.
const poison = false
