// Package prefetch starts loading memory into the CPU cache, so that other work can overlap the
// memory latency. It never dereferences a pointer, so any address is safe. It does nothing on
// architectures other than amd64 and arm64.
package prefetch
