// Package traffic collects what passes through a broker while it is observed: topics with their rates and last values,
// who sends what to whom, and the numbers in payloads over time. Its memory is bounded. Topics and clients that do not
// fit are counted in groups.
//
// A Collector is not safe for concurrent use. It takes the time from its caller.
package traffic
