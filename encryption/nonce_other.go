//go:build !linux

package encryption

func sharedSeriesFile() string { return "" }

// reserveShared fails, because this system has no files that are sure to be in memory.
func reserveShared(string) (s series, ok bool) { return s, false }
