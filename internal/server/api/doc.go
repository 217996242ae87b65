// Package api is the HTTP server of a broker, a monitor, or both. It serves health checks, an API for inspecting and
// controlling them, and the handlers that other packages add with Handle. Operations lists everything that the API
// can do, and guard.go decides who may do it. Caller is the client, for `myelin ctl`.
//
// Start reading at Operations, then at New.
package api
