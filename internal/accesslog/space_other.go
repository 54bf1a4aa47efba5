//go:build !linux && !darwin && !freebsd

package accesslog

import "os"

func diskSpace(*os.File) (free, size int64) { return 0, 0 }
