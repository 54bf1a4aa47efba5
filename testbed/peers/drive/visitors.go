package drive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// Site is a server that visitors reach with HTTP/2 over TLS.
type Site struct {
	Addr, Host  string
	Certificate []byte // as in [Target]
	LoginPath   string // its response sets the cookies that a visitor then sends
	Visitors    int
	// Resources is the number of requests that a page sends at once, when its document has arrived.
	Resources int
	// Patience is how long a visitor waits for a page. It is also the time that a broken page counts
	// as, so that refusing visitors quickly does not look fast.
	Patience time.Duration
}

// Visitors are browsers that have logged in. Each has its own loopback address and cookies.
type Visitors struct {
	site    Site
	cookies [][]*http.Cookie // by visitor
}

// visitorAddress returns an address of 127.2.0.0/16. The first 256 visitors each have their own /24,
// because the edge job limits the visitors of one such network together.
func visitorAddress(i int) net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 2, byte(i%256), byte(1+i/256))}
}

// LogIn logs every visitor in, and checks that a page arrives whole.
func LogIn(s Site) (*Visitors, error) {
	v := &Visitors{site: s, cookies: make([][]*http.Cookie, s.Visitors)}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for i := range v.cookies {
		browser := v.browser(i)
		cookies, err := v.get(ctx, browser, i, s.LoginPath)
		browser.CloseIdleConnections()
		if err != nil {
			return nil, fmt.Errorf("login of visitor %d: %w", i, err)
		}
		v.cookies[i] = cookies
	}
	if err := v.page(ctx, 0); err != nil {
		return nil, fmt.Errorf("the first page: %w", err)
	}
	return v, nil
}

// Visit makes each visitor load one page on a new connection. They start at even intervals within
// span, however slow earlier pages are. The reading's operations and latencies are those of pages,
// and its Value is the percentage of pages that arrived whole.
func (v *Visitors) Visit(span time.Duration) (measure.Reading, error) {
	n, start := len(v.cookies), time.Now()
	took, errs := make([]time.Duration, n), make([]error, n)
	var loading sync.WaitGroup
	for i := range n {
		due := start.Add(span * time.Duration(i) / time.Duration(n))
		time.Sleep(time.Until(due))
		loading.Go(func() {
			ctx, cancel := context.WithDeadline(context.Background(), due.Add(v.site.Patience))
			defer cancel()
			errs[i] = v.page(ctx, i)
			took[i] = time.Since(due)
		})
	}
	loading.Wait()
	var times load.Histogram
	whole := 0
	for i, err := range errs {
		switch {
		case errors.Is(err, errStatus):
			return measure.Reading{}, fmt.Errorf("visitor %d: %w", i, err)
		case err != nil:
			times.Add(v.site.Patience)
		default:
			times.Add(took[i])
			whole++
		}
	}
	return measure.Reading{
		Ops: int64(n), Elapsed: time.Since(start), Mid: times.Quantile(0.5), Tail: times.Quantile(0.99), Value: 100 * float64(whole) / float64(n),
	}, nil
}

// page loads a document and then its resources. Of several errors, it prefers an unexpected status.
func (v *Visitors) page(ctx context.Context, visitor int) error {
	browser := v.browser(visitor)
	defer browser.CloseIdleConnections()
	if _, err := v.get(ctx, browser, visitor, "/"); err != nil {
		return err
	}
	errs := make([]error, v.site.Resources)
	var loading sync.WaitGroup
	for i := range errs {
		loading.Go(func() { _, errs[i] = v.get(ctx, browser, visitor, fmt.Sprintf("/static/%d", i)) })
	}
	loading.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, errStatus) }); i >= 0 {
		return errs[i]
	}
	return cmp.Or(errs...)
}

func (v *Visitors) browser(visitor int) *http.Transport {
	dialer := &net.Dialer{LocalAddr: visitorAddress(visitor), KeepAlive: -1}
	t := &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: tlsConfig(v.site.Certificate, "h2"), Protocols: new(http.Protocols)}
	t.Protocols.SetHTTP2(true)
	return t
}

// get reads one response to its end, and returns the cookies that it sets.
func (v *Visitors) get(ctx context.Context, browser *http.Transport, visitor int, path string) ([]*http.Cookie, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+v.site.Addr+path, nil)
	if err != nil {
		return nil, err
	}
	r.Host = v.site.Host
	for _, c := range v.cookies[visitor] {
		r.AddCookie(c)
	}
	response, err := browser.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	switch code := response.StatusCode; {
	case code == http.StatusTooManyRequests, code >= http.StatusInternalServerError:
		return nil, fmt.Errorf("status %d", code)
	case code != http.StatusOK, response.ProtoMajor != 2:
		return nil, fmt.Errorf("%w %d over %s, want 200 over HTTP/2", errStatus, code, response.Proto)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return response.Cookies(), err
}
