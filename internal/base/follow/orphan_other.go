//go:build !unix

package follow

import "os"

func orphaned(os.FileInfo) bool { return false }
