package table

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

const hugePage = 2 << 20

// preferHugePages advises the kernel to back the shards with huge pages. It extends the range to
// huge page boundaries, where other blocks usually lie.
func preferHugePages(shards []Shard) {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(shards)))
	from, to := at&^(hugePage-1), (at+uintptr(len(shards)*shardBytes)+hugePage-1)&^(hugePage-1)
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_HUGEPAGE)
}
