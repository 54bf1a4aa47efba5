// Package nameserver is a DNS server for the hosts of an emulated network.
package nameserver

import (
	"encoding/binary"
	"io"
	"math"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// datagramMax is the size of the largest response over UDP, in bytes. Go's resolver reads no more, which is
// about 70 addresses.
const datagramMax = 1232

// Resolve returns the IPv4 addresses of a name, which has its final dot. It is called concurrently.
type Resolve func(name string) []netip.Addr

// Host is a network namespace, such as a host of package wan.
type Host interface {
	Listen(network, address string) (net.Listener, error)
	ListenPacket(network, address string) (net.PacketConn, error)
}

// Start serves DNS over UDP and TCP at the host, until the test ends.
func Start(t testing.TB, host Host, resolve Resolve) {
	t.Helper()
	conn, err := host.ListenPacket("udp", ":53")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	listener, err := host.Listen("tcp", ":53")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go Serve(conn, resolve)
	go serveStreams(listener, resolve)
}

// Serve answers queries over UDP until conn is closed. It truncates a long response, so that the client
// repeats its query over TCP.
func Serve(conn net.PacketConn, resolve Resolve) {
	for {
		packet := make([]byte, 1500)
		size, from, err := conn.ReadFrom(packet)
		if err != nil {
			return
		}
		go func() {
			if response, err := answer(packet[:size], resolve, datagramMax); err == nil {
				_, _ = conn.WriteTo(response, from) // the client repeats its query
			}
		}()
	}
}

// serveStreams answers one query on each connection, until the listener is closed.
func serveStreams(listener net.Listener, resolve Resolve) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			_ = answerStream(conn, resolve) // the client repeats its query
		}()
	}
}

// answerStream handles messages that follow their length (RFC 1035, section 4.2.2).
func answerStream(conn net.Conn, resolve Resolve) error {
	var size uint16
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return err
	}
	query := make([]byte, size)
	if _, err := io.ReadFull(conn, query); err != nil {
		return err
	}
	response, err := answer(query, resolve, math.MaxUint16)
	if err != nil {
		return err
	}
	_, err = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
	return err
}

func answer(query []byte, resolve Resolve, sizeMax int) ([]byte, error) {
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil {
		return nil, err
	}
	m.Response = true
	m.Authoritative = true
	m.Additionals = nil
	for _, q := range m.Questions {
		if q.Type != dnsmessage.TypeA {
			continue
		}
		for _, ip := range resolve(q.Name.String()) {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: ip.As4()},
			})
		}
	}
	response, err := m.Pack()
	if len(response) <= sizeMax {
		return response, err
	}
	m.Truncated, m.Answers = true, nil
	return m.Pack()
}
