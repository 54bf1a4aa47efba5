//go:build !subak_portable

package bucket

import _ "unsafe" // for linkname

// ProcPin returns the number of the scheduler's current processor. After ProcUnpin the goroutine
// may move, so the number is only a hint for cache locality.
//
// sync.Pool uses the same runtime function. Calling it directly takes 3 ns, whereas a Pool's Get
// and Put take 12 ns. The runtime deliberately allows linkname access to procPin and procUnpin. If
// a Go release forbids that, build with the tag subak_portable.
//
//go:linkname ProcPin runtime.procPin
func ProcPin() int

// ProcUnpin must follow ProcPin at once.
//
//go:linkname ProcUnpin runtime.procUnpin
func ProcUnpin()
