//go:build !race

package socket_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"github.com/subak-io/subak/internal/base/socket"
)

// connect returns a direct connection, and its plain other end.
func connect(t *testing.T, network, address string) (direct, plain net.Conn) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), network, address)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if plain, err = new(net.Dialer).DialContext(t.Context(), network, l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if direct, err = socket.Direct(l).Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { direct.Close(); plain.Close() })
	return direct, plain
}

func TestADirectConnectionKeepsTheRulesOfPackageNet(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		direct, plain := connect(t, "tcp", "127.0.0.1:0")
		return direct, plain, func() { direct.Close(); plain.Close() }, nil
	})
}

func TestAWriteLargerThanTheSocketsBufferArrivesWhole(t *testing.T) {
	t.Chdir(t.TempDir()) // a socket's path must be short
	direct, plain := connect(t, "unix", "s")
	sent := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	go func() {
		_, _ = io.Copy(plain, io.LimitReader(plain, int64(len(sent))))
		plain.Close()
	}()
	go func() { _, _ = direct.Write(sent) }()
	_ = direct.SetDeadline(time.Now().Add(time.Minute))
	if got, err := io.ReadAll(direct); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes came back, or others: %v", len(got), len(sent), err)
	}
}

func TestAResetIsAnErrorAndNotAnEnd(t *testing.T) {
	direct, plain := connect(t, "tcp", "127.0.0.1:0")
	_ = plain.(*net.TCPConn).SetLinger(0)
	plain.Close()
	if _, err := direct.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read: %v", err)
	}
	if _, err := direct.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("write: %v", err)
	}
}

func TestADirectConnectionAllocatesNothing(t *testing.T) {
	direct, plain := connect(t, "tcp", "127.0.0.1:0")
	b := make([]byte, 1)
	if n := testing.AllocsPerRun(100, func() {
		_, _ = plain.Write(b)
		_, _ = direct.Read(b)
		_, _ = direct.Write(b)
		_, _ = plain.Read(b)
	}); n > 0 {
		t.Errorf("%v allocations for an exchange", n)
	}
}
