// Package nameserver is a DNS server for the hosts of an emulated network.
package nameserver

import (
	"net"
	"net/netip"

	"golang.org/x/net/dns/dnsmessage"
)

// Serve answers queries for IPv4 addresses until conn is closed. resolve gets a name with its final
// dot, and is called concurrently.
func Serve(conn net.PacketConn, resolve func(name string) []netip.Addr) {
	for {
		packet := make([]byte, 1500)
		size, from, err := conn.ReadFrom(packet)
		if err != nil {
			return
		}
		go func() {
			if response, err := answer(packet[:size], resolve); err == nil {
				_, _ = conn.WriteTo(response, from) // the client repeats its query
			}
		}()
	}
}

func answer(query []byte, resolve func(name string) []netip.Addr) ([]byte, error) {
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
	return m.Pack()
}
