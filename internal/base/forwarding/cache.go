package forwarding

// A cache describes its visitor to a listener with behind_cache in these headers. It cannot use the standard ones,
// because its operator's own lines decide what an origin gets in those. The origin does not get these headers.
const (
	// CacheClient is the visitor's ForwardedFor, followed by the address from which the cache has got the request.
	CacheClient = "Subak-Client"
	// CacheScheme is the visitor's scheme. It is optional, and X-Forwarded-Proto takes precedence. With https, a
	// clearance cookie is marked Secure.
	CacheScheme = "Subak-Scheme"
	// CacheHost is the visitor's Host. The listener swaps the two when it returns the request to the cache, so that the
	// cache chooses the origin by the host that was counted, and can then restore the Host that it wants the origin to get.
	CacheHost = "Subak-Host"
	// CacheCookie is the visitor's Cookie, which the cache may have removed from the request. It is optional.
	CacheCookie = "Subak-Cookie"
)

// CacheFailed marks the response with which nginx's second listener reports that an origin has not responded.
const CacheFailed = "Subak-Failed"
