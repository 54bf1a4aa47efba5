//go:build !unix

package httpclient

// This platform cannot check a socket without waiting, so all requests go to net/http.
const supported = false

func nothingToRead(uintptr) bool { return false }

func writeNow(uintptr, []byte) int { return 0 }
