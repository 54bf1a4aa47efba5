package httpserver

// FirstRequest returns the prefix of data that a new connection would pass to net/http, and whether
// the connection is HTTP/1.
func FirstRequest(data []byte) (passed []byte, http1 bool) {
	var f framing
	n := f.check(data)
	return data[:n], f.state != opaque
}
