package httpserver

// FirstRequest returns what a new connection hands on of data, unless that is HTTP/2.
func FirstRequest(data []byte) (passed []byte, http1 bool) {
	var f framing
	n := f.check(data)
	return data[:n], f.state != opaque
}
