package snippet

import "fmt"

// HAProxy counts the requests that it admits from the quota of a fair class by tenant, in a stick table
// that the Lua module reports to the node. The node counts those that it decides.

const (
	// listedTenantsMax bounds the size of a stick table that the Lua task reads in full once a
	// second.
	listedTenantsMax = 10_000
	// tenantName is the HAProxy variable with the tenant's name. The value starts with "=", because
	// HAProxy treats an empty string as unset.
	tenantName = "var(txn.subak_tenant)"
)

// Table returns the name of the stick table for a bucket's tenants. The name does not change when
// rules are added.
func (b *bucket) Table() string { return fmt.Sprintf("subak:%s:%s:%d", b.budget, b.class, b.Cost) }

// TableType returns the arguments of the stick-table declaration for a bucket's tenants.
func (b *bucket) TableType() string {
	return fmt.Sprintf("type string len %d size %d expire 10s store http_req_cnt,gpc0,gpc1,gpt0", 1+nameMax, min(b.keys, listedTenantsMax))
}

func (f *frontend) nameTenant(source, condition string) {
	sample := "req.fhdr(" + headerArgument(source) + ",1)"
	switch source {
	case byClient:
		sample = "src,ipmask(32,64)"
	case "host":
		sample = `req.fhdr(host),regsub(:\d*$,),rtrim(.),lower`
	}
	f.do("set-var-fmt(txn.subak_tenant) "+haproxyQuote("=%["+sample+"]"), condition)
	if source == byClient { // extract embedded IPv4 addresses as clientaddr.Unwrap does
		for _, embedded := range [][2]string{
			{"bytes(12,4),be2dec(.,1)", " { src 64:ff9b::/96 64:ff9b:1::/48 } { src,bytes(8,4),hex -m str 00000000 }"},
			{"bytes(2,4),be2dec(.,1)", " { src 2002::/16 }"},
			{"bytes(12,4),hex,hex2i,xor(4294967295),ipmask(32)", " { src 2001::/32 }"},
		} {
			f.do("set-var-fmt(txn.subak_tenant) "+haproxyQuote("=%[src,"+embedded[0]+"]"), condition+embedded[1])
		}
	}
	if source != byClient && source != "host" { // a request that repeats the header gets the empty tenant name
		f.set("tenant", "str(=)", condition+" { "+haproxyQuote("req.fhdr_cnt("+headerArgument(source)+")")+" gt 1 }")
	}
}

// countTenants emits the rules that count an admitted request for its tenant.
func (f *frontend) countTenants() {
	if !f.CountsTenants() {
		return
	}
	sc := f.counters.tenant
	f.comment("Tenants. A long name ends in a hash of the whole. An entry's tag is its creation time.")
	f.do(fmt.Sprintf("set-var-fmt(txn.subak_tenant) '%%[%s,bytes(0,%d)]~%%[%[1]s,bytes(1),sha1,hex]'", tenantName, 1+nameKept), fmt.Sprintf(" { %s -m len gt %d }", tenantName, 1+nameMax))
	for _, b := range f.Buckets {
		if b.usage {
			f.do(fmt.Sprintf("track-sc%d %s table %s", sc, tenantName, b.Table()), fmt.Sprintf(" { var(txn.subak) -m int %d }", b.id()))
		}
	}
	f.do(fmt.Sprintf("sc-set-gpt0(%d) date(0,ms),and(4294967295)", sc), fmt.Sprintf(" { sc_get_gpt0(%d) eq 0 }", sc))
	f.do(fmt.Sprintf("sc-inc-gpc0(%d)", sc), "")
}
