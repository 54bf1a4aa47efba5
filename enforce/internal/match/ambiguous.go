package match

// This file lets a frontend accept an ambiguous path (see path.go) where no charge depends on the path.

// OnlyAmbiguous reports whether the request's only problem is that its path is ambiguous; see path.go.
func (f *Request) OnlyAmbiguous() bool { return f.Problem != "" && f.Problem == f.ambiguity }

// AcceptAmbiguity makes such a request valid. The caller must have checked that no charge depends on
// its path.
func (f *Request) AcceptAmbiguity() { f.Problem = "" }

// Ambiguity returns why the path is ambiguous, also after AcceptAmbiguity, or "" if it is not.
func (a *Address) Ambiguity() string { return a.ambiguity }

// ReadPath reports whether the path can decide which rule matches a request for this host.
func (rs *Rules) ReadPath(host string) bool {
	for i := range rs.byHost.Find(host).All {
		if r := &rs.list[i]; r.ReadsPath() && r.MayMatchHost(host) {
			return true
		}
	}
	return false
}

// ReadsPath reports whether the rule matches only some paths.
func (r *Rule) ReadsPath() bool {
	return r.path.text != "" && r.path.text != "*" && r.path.text != "/*"
}

// MayMatchHost reports whether the rule can match a request for this host.
func (r *Rule) MayMatchHost(host string) bool { return r.host.Matches(host) }
