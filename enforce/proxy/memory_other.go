//go:build !unix

package proxy

// mapMemory returns nil on this platform, so all bodies are stored in Go's heap.
func mapMemory(int) []byte { return nil }

func unmapMemory([]byte) {}
