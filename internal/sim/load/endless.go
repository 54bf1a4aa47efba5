package load

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// Endless is a client that delays a drain. It sends one request and reads the response
// until that ends, the connection breaks or ctx ends; the last is not an error. It returns
// the status (0 without a response) and the body's length.
func Endless(ctx context.Context, dial Dialer, target string) (status int, bytes int64, err error) {
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return 0, 0, fmt.Errorf("load: %w", err)
	}
	resp, err := transport.RoundTrip(req)
	if err == nil {
		status = resp.StatusCode
		bytes, err = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close() // it has been read as far as it goes
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, io.EOF) {
		return status, bytes, fmt.Errorf("load: endless request: %w", err)
	}
	return status, bytes, nil
}
