package frontends

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/subak-io/subak/testbed/peers/measure"
)

// idleBytesMax is just below the resident memory of an idle connection that net/http serves. The fast
// path must not need more.
const idleBytesMax = 20_000

// idle measures the memory of connections that have each had one request forwarded, and stay open.
func (b *Bench) idle() measure.Case {
	const id = "proxies/idle"
	conns := 10_000
	memory := measure.Expectation{ID: id, What: "resident memory for an idle connection", Goal: idleBytesMax, Unit: "bytes"}
	if b.Scale.Smoke { // with few connections, the garbage collector's headroom dominates the figure
		conns, memory = 100, reportOnly(memory)
	}
	r := &harness{bench: b}
	c := measure.Experiment(id, fmt.Sprintf("reverse proxy: %d idle connections", conns), func(context.Context) ([]float64, error) {
		s := r.servers[0]
		before, err1 := s.process.Usage()
		for range conns {
			conn, err := openIdle(s.addr)
			if err != nil {
				return []float64{0}, err
			}
			defer conn.Close()
		}
		after, err2 := s.process.Usage()
		return []float64{float64(after.RSS-before.RSS) / float64(conns)}, cmp.Or(err1, err2)
	}, []string{"resident bytes for a connection"}, memory)
	c.Open = r.opener(proxyTarget(), proxies()[0])
	return c
}

// openIdle returns a new connection on which one request has succeeded.
func openIdle(addr string) (net.Conn, error) {
	conn, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	if err := getOnce(conn); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

func getOnce(conn net.Conn) error {
	_ = conn.SetDeadline(time.Now().Add(timeout)) // if it fails, so does the write
	if _, err := conn.Write(request(proxyPath)); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK || response.Close {
		return fmt.Errorf("got %q with Connection: %q, want 200 and an open connection", response.Status, response.Header.Get("Connection"))
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}
