package cli

import (
	"fmt"
	"net"
	"strings"
	"testing"
)

func TestConnectionsToASlowBackendLeaveFileDescriptorsForProbes(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	proxy := fmt.Sprintf(`limits: {header_timeout: 1h}, backends: [{url: "http://%s"}]`, silent.Addr())
	p := launch(t, strings.NewReplacer("check: {enabled: true}", proxy, "100/s", "100/s\n    shadow: true").Replace(withListener))
	address := p.await(p.log, `listener=edge address=(\S+)`)[1]
	clients := make([]net.Conn, 64)
	for i := range clients {
		clients[i], err = net.Dial("tcp", address)
		p.must(err)
		defer clients[i].Close()
	}
	p.await(p.withExtraConnection(address, p.log), `out of file descriptors`)
	for _, c := range clients {
		fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	}
	p.await(p.log, `too many open files`)
	if got := p.run("health", "--live"); !strings.HasPrefix(got, "exit 0") {
		t.Error(got)
	}
}
