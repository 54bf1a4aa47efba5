package gossip

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// answerWithName reads size bytes from each stream, and responds with the caller's name followed by
// those bytes.
func answerWithName(g *Gossip, size int) {
	g.OnStream(func(from string, s io.ReadWriteCloser) {
		b := make([]byte, size)
		if _, err := io.ReadFull(s, b); err == nil {
			s.Write(append([]byte(from), b...))
		}
	})
}

func exchangeOn(s io.ReadWriteCloser, request []byte) []byte {
	defer s.Close()
	s.Write(request)
	got, _ := io.ReadAll(s)
	return got
}

func streamPair(t *testing.T, keys ...[]byte) (c *cluster, a, b *node) {
	c = newCluster(t, 1)
	withKeys := func(cfg *Config) { cfg.Keys = keys }
	a, b = c.start(0, withKeys), c.start(1, withKeys)
	c.within(time.Minute, "both are live", c.see(1))
	return c, a, b
}

func TestAStreamCarriesMoreThanAPushPullMay(t *testing.T) {
	for name, keys := range map[string][][]byte{"encrypted": {bytes.Repeat([]byte{1}, keyBytes)}, "plain": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, a, b := streamPair(t, keys...)
				defer c.stop()
				request := bytes.Repeat([]byte("0123456"), maxStreamBytes/7+1)
				answerWithName(b.Gossip, len(request))
				s, err := a.OpenStream(t.Context(), nameOf(1))
				if err != nil {
					t.Fatal(err)
				}
				if got := exchangeOn(s, request); !bytes.Equal(got, append([]byte(nameOf(0)), request...)) {
					t.Errorf("%d bytes came back as %d", len(request), len(got))
				}
			})
		})
	}
}

// recordingConn keeps what is written to a connection.
type recordingConn struct {
	net.Conn
	written []byte
}

func (r *recordingConn) Write(b []byte) (int, error) {
	r.written = append(r.written, b...)
	return r.Conn.Write(b)
}

func TestAStreamIsConfinedToItsKeyLineageAndPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key, other := bytes.Repeat([]byte{1}, keyBytes), bytes.Repeat([]byte{2}, keyBytes)
		c, a, b := streamPair(t, key)
		defer c.stop()
		request := []byte("a secret")
		answerWithName(b.Gossip, len(request))
		dial := func() *recordingConn {
			conn, err := c.net.Endpoint(addrOf(0)).DialTimeout(addrOf(1), time.Second)
			if err != nil {
				t.Fatal(err)
			}
			return &recordingConn{Conn: conn}
		}
		answered := func(from *node, conn net.Conn, callee string) bool {
			s, err := from.streams.introduce(conn, callee, "")
			return err == nil && len(exchangeOn(s, request)) > 0
		}
		recorded := dial()
		if !answered(a, recorded, nameOf(1)) || bytes.Contains(recorded.written, request) {
			t.Fatalf("a peer's stream is refused or readable: %q", recorded.written)
		}
		replay := dial()
		go replay.Conn.Write(recorded.written)
		if got, _ := io.ReadAll(replay); len(got) != saltBytes {
			t.Errorf("a replayed stream got %d bytes, want only the salt", len(got))
		}
		if answered(a, dial(), "another") {
			t.Error("a stream for another node was served")
		}
		for i, edit := range []func(*Config){
			func(cfg *Config) { cfg.Keys = [][]byte{other} },
			func(cfg *Config) { cfg.Keys = nil },
			func(cfg *Config) { cfg.Fingerprint++ },
			func(cfg *Config) { cfg.Fingerprint = 0 },
			func(cfg *Config) { cfg.Cluster = "another" },
		} {
			stranger := c.start(3+i, func(cfg *Config) { cfg.Keys, cfg.Seeds = [][]byte{key}, nil; edit(cfg) })
			if answered(stranger, dial(), nameOf(1)) {
				t.Errorf("stranger %d was served", i)
			}
		}
		open, err := a.OpenStream(t.Context(), nameOf(1))
		if err := errors.Join(err, b.SetKeys([][]byte{other, key})); err != nil || !answered(a, dial(), nameOf(1)) {
			t.Fatalf("a stream under the callee's second key was refused: %v", err)
		}
		b.SetKeys([][]byte{other})
		if len(exchangeOn(open, request)) > 0 {
			t.Error("a stream was served after its key was removed")
		}
	})
}

func TestNoStreamIsOpenedToAnUnknownPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, _ := streamPair(t)
		defer c.stop()
		if _, err := a.OpenStream(t.Context(), "nobody"); !errors.Is(err, ErrUnknownPeer) {
			t.Errorf("an unknown peer: %v", err)
		}
	})
}

func TestACallerRefusesItsOwnSalt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, a, _ := streamPair(t, bytes.Repeat([]byte{1}, keyBytes))
		defer c.stop()
		caller, mirror := net.Pipe()
		defer caller.Close()
		go func() {
			opening := make([]byte, 1+saltBytes)
			io.ReadFull(mirror, opening)
			mirror.Write(opening[1:])
			io.Copy(io.Discard, mirror)
		}()
		if _, err := a.streams.introduce(caller, nameOf(1), ""); err == nil {
			t.Error("the handshake succeeded, so the caller would take its own records for the answer")
		}
	})
}
