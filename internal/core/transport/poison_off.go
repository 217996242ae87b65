//go:build !poison && !race

package transport

// poison turns on the overwriting of freed buffers. It is true with the build tag poison or race.
const poison = false
