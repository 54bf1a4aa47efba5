package httplimit

import (
	"bufio"
	"net"
	"net/http"
)

// statusWriter tells an observer the status of a response before the client can see it. The observer
// must ignore all calls but the first.
type statusWriter struct {
	http.ResponseWriter
	observer interface {
		record(status int)
		hijacked()
	}
}

func (w *statusWriter) WriteHeader(status int) {
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		w.observer.record(status)
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWriter) Write(p []byte) (int, error) {
	w.observer.record(http.StatusOK)
	return w.ResponseWriter.Write(p)
}

// Flush and Hijack exist for handlers that find them by type assertion.
func (w *statusWriter) Flush() { _ = w.FlushError() }

func (w *statusWriter) FlushError() error {
	w.observer.record(http.StatusOK)
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *statusWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.observer.hijacked()
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
