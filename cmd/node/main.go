// Command node is the same program as cmd/subak, kept under its original name for build scripts
// that use it.
package main

import "github.com/subak-io/subak/cmd/internal/cli"

// version is set by the linker: -ldflags "-X main.version=1.2.3".
var version string

func main() { cli.Main(version) }
