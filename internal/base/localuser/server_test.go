package localuser

import (
	"context"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"testing"
)

func TestAServerHasAUserOnlyOnceItAccepts(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if pipe, _ := net.Pipe(); ServerCanRead(ended, pipe, "") {
		t.Error("a connection that the kernel does not know is trusted")
	}
	trusted := make(chan bool)
	go func() { trusted <- ServerCanRead(t.Context(), client, "") }()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if !<-trusted {
		t.Error("this process is not trusted")
	}
}

func TestAnotherUserCanReadOnlyAFileThatWasGivenToIt(t *testing.T) {
	other, err := user.Lookup("daemon")
	if err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(other.Uid)
	gid, _ := strconv.Atoi(other.Gid)
	for _, tc := range []struct {
		owner, group int // -1 for this process's
		mode         os.FileMode
		want         bool
	}{{-1, -1, 0o640, false}, {-1, -1, 0o644, false}, {uid, -1, 0o600, true}, {-1, gid, 0o640, true}, {-1, gid, 0o600, false}, {-1, gid, 0o644, false}} {
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(file, tc.mode); err != nil {
			t.Fatal(err)
		}
		if err := os.Chown(file, tc.owner, tc.group); os.IsPermission(err) {
			continue // only root can give a file away
		}
		if got := canRead(uint32(uid), file); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
	if canRead(uint32(uid), "") {
		t.Error("without a file, another user is trusted")
	}
}
