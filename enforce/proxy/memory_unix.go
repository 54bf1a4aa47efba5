//go:build unix

package proxy

import "syscall"

// mapMemory returns memory outside Go's heap, or nil. It costs only the pages that are written.
func mapMemory(bytes int) []byte {
	memory, err := syscall.Mmap(-1, 0, bytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return nil
	}
	return memory
}

func unmapMemory(memory []byte) { _ = syscall.Munmap(memory) } // fails only for memory that was not mapped
