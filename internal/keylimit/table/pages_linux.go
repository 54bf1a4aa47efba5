package table

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

const hugePage = 2 << 20

// preferHugePages advises the kernel to back the shards with huge pages. It rounds the range
// outwards to huge page boundaries. The added memory usually belongs to other blocks of the table.
func preferHugePages(shards []Shard) {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(shards)))
	from, to := at&^(hugePage-1), (at+uintptr(len(shards)*shardBytes)+hugePage-1)&^(hugePage-1)
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_HUGEPAGE)
}
