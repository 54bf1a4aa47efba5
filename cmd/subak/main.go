// Command subak is a distributed rate limiter that shares capacity budgets across many nodes by
// gossip, without a controller.
package main

import "github.com/subak-io/subak/cmd/internal/cli"

// version is set by the linker: -ldflags "-X main.version=1.2.3".
var version string

func main() { cli.Main(version) }
