//go:build !subak_portable

package bucket

import _ "unsafe" // for linkname

// ProcPin returns the number of the scheduler's current processor. After ProcUnpin the
// goroutine may move, so the number is only a hint for cache locality.
//
// sync.Pool uses the same call, in 3 ns; Get and Put of a Pool take 12. The runtime keeps
// the two names linkable for packages that do this; if that ends, build with the tag
// subak_portable.
//
//go:linkname ProcPin runtime.procPin
func ProcPin() int

// ProcUnpin must follow ProcPin at once.
//
//go:linkname ProcUnpin runtime.procUnpin
func ProcUnpin()
