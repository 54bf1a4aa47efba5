// Package prefetch starts to load memory into the CPU's cache, so that other work overlaps the wait.
// It never follows a pointer, so any address is fine. It does nothing but on amd64 and arm64.
package prefetch
