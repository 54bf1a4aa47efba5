package buildinfo

import (
	"os"
	"path/filepath"
	"runtime/debug"
)

// Program returns the import path of the running program's main package. A program that was built from a list of
// files has none, and gets the name of its executable.
func Program() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Path != "" && info.Path != "command-line-arguments" {
		return info.Path
	}
	return filepath.Base(os.Args[0])
}
