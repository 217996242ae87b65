// Package raw is a low-level MQTT client for checks and probes. It sends and acknowledges only on request, records
// the time of arrival of each packet, and keeps a trace. It does not evaluate what it measures.
//
// Start with Client in client.go, which manages the connections of one check and removes what they leave on the
// server.
package raw
