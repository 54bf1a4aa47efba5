package web

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/model/api"
)

// Operation is a route of the API, as its OpenAPI description shows it.
type Operation struct {
	Method, Path string
	// Open reports whether the route needs no token.
	Open bool
	// ID is the operation's function name in a generated client.
	ID, Summary string
	Query       []Parameter
	// Body and Response are the Go types of the JSON request and response. If Response is nil, Text
	// is the response's media type.
	Body, Response reflect.Type
	Text           string
	// File reports whether the request body is a file, such as a snapshot.
	File bool
}

// Parameter is a query parameter of an Operation.
type Parameter struct {
	Name, About      string
	Required, Number bool
	Choices          []string
}

// descriptions returns the summary, parameters and JSON types of each route, by path. The methods
// and permissions come from Server.routes.
func descriptions() map[string]Operation {
	const plain = "text/plain"
	change, frozen := reflect.TypeFor[api.Change](), reflect.TypeFor[api.Frozen]()
	budget := Parameter{Name: "budget", About: "The name of a budget.", Required: true}
	oneBudget := Parameter{Name: "budget", About: "Only this budget."}
	page := []Parameter{
		{Name: "limit", About: "Enables paging: the response has a summary of all budgets, and at most this many budgets.", Number: true},
		{Name: "offset", About: "How many budgets the page skips.", Number: true},
		{Name: "order", About: "The order of the pages; urgent puts budgets in trouble first.", Choices: []string{"name", "urgent"}},
		{Name: "match", About: "The page lists only budgets whose name contains this."},
		{Name: "budget", About: "In a page or a stream, the only budget for which per-node figures (cells) and loans are included."},
	}
	key, changed := reflect.TypeFor[api.KeyRequest](), reflect.TypeFor[api.KeyChange]()
	oneLimit := Parameter{Name: "name", About: "Only this key limit."}
	return map[string]Operation{
		"/healthz": {ID: "getLiveness", Summary: "200 while the decision loop runs, otherwise 503, with the reason", Text: plain},
		"/readyz":  {ID: "getReadiness", Summary: "200 if the node should get requests, otherwise 503, with the reason", Text: plain},
		"/metrics": {ID: "getMetrics", Summary: "The metrics, for Prometheus", Text: plain},

		"/v1/status":   {ID: "getStatus", Summary: "Readiness, alarms, members, budgets and traffic", Response: reflect.TypeFor[api.Status](), Query: page},
		api.AccessPath: {ID: "getAccess", Summary: "What the request's token allows: read, keys or admin", Response: reflect.TypeFor[api.Access]()},
		"/v1/shares":   {ID: "getShares", Summary: "The shares that this node enforces", Response: reflect.TypeFor[api.Shares]()},
		"/v1/steering": {ID: "getSteering", Summary: "Backends, prices and every node's routes", Response: reflect.TypeFor[api.Steering]()},
		"/v1/history":  {ID: "getHistory", Summary: "A budget's limit, shares, demand and traffic over the last minutes", Response: reflect.TypeFor[api.History](), Query: []Parameter{budget}},
		"/v1/events": {
			ID: "streamEvents", Summary: "Server-sent events: history (a History) once, then status (a Status) twice a second, and stopping when the node stops",
			Text: "text/event-stream", Query: page,
		},
		"/v1/explain": {ID: "explain", Summary: "How a class's share at a node was computed", Response: reflect.TypeFor[api.Explanation](), Query: []Parameter{
			budget, {Name: "class", About: "The name of one of its classes.", Required: true}, {Name: "node", About: "The node to explain. Default: the node that is queried."},
		}},
		"/v1/tenants": {ID: "getTenants", Summary: "The heaviest tenants, and the allowances", Response: reflect.TypeFor[api.Tenants](), Query: []Parameter{
			oneBudget,
			{Name: "class", About: "Only this class."},
			{Name: "id", About: "Only this tenant: the first 16 hexadecimal digits of the SHA-256 of its name."},
			{Name: "by", About: "The order. Default use.", Choices: api.TenantOrders()},
			{Name: "top", About: fmt.Sprintf("How many tenants of each class, 1 to %d. Default %d.", api.TenantsMax, api.TenantsDefault), Number: true},
		}},
		api.UsagePath: {ID: "getUsage", Summary: "A month's tokens and dollars by team and model, and its usage by tenant, over all nodes", Response: reflect.TypeFor[api.Usage](), Query: []Parameter{
			{Name: "month", About: "The month, as YYYY-MM. Default: the current month."},
		}},

		api.KeyShow.Path():  {ID: "showKey", Summary: "A key's limits and remaining amounts, without charging it", Body: key, Response: reflect.TypeFor[api.Key]()},
		api.KeySet.Path():   {ID: "setKey", Summary: "Override a key's limits", Body: key, Response: changed},
		api.KeyBlock.Path(): {ID: "blockKey", Summary: "Refuse all requests of a key", Body: key, Response: changed},
		api.KeyUnset.Path(): {ID: "unsetKey", Summary: "Remove a key's override or block", Body: key, Response: changed},
		api.KeyReset.Path(): {ID: "resetKey", Summary: "Reset a key's usage to zero", Body: key, Response: changed},
		api.OverridesPath: {ID: "getOverrides", Summary: fmt.Sprintf("The overrides of keys, %d at a time", api.OverridesPage), Response: reflect.TypeFor[api.Overrides](), Query: []Parameter{
			oneLimit, {Name: "after", About: "The value of the field next in the previous page."},
		}},
		api.OverviewPath: {ID: "getOverview", Summary: "Who is refused in the whole cluster, where and why, the problems of all nodes, and what to do", Response: reflect.TypeFor[api.Overview](), Query: []Parameter{
			{Name: "chart", About: "Adds a chart of this budget. If it is empty, the chart shows the limit that refuses most."},
		}},
		api.MatchesPath: {ID: "getMatches", Summary: "How many of the cluster's recent requests each key limit and rule has matched", Response: reflect.TypeFor[api.Matches](), Query: []Parameter{
			{Name: "after", About: "The value of next in the previous page."},
		}},
		api.OverloadPath: {ID: "getOverload", Summary: "The budgets that refused most in the last minute, by class and by node", Response: reflect.TypeFor[api.Overload](), Query: []Parameter{
			{Name: "budget", About: "A budget to list even if others refuse more."},
		}},
		api.RefusedKeysPath: {ID: "getRefusedKeys", Summary: "The most refused keys of each limit, over all nodes", Response: reflect.TypeFor[api.RefusedKeys](), Query: []Parameter{
			oneLimit, {Name: "top", About: fmt.Sprintf("How many keys of each limit, 1 to %d. Default %d.", api.RefusedKeysMax, api.RefusedKeysDefault), Number: true},
		}},
		api.KeyTrafficPath: {ID: "getKeyTraffic", Summary: "The admitted and refused requests of each key limit, over all nodes", Response: reflect.TypeFor[api.KeyTraffic]()},
		api.KeyUsagePath: {
			ID: "getKeyUsage", Summary: fmt.Sprintf("This or last month's usage of up to %d keys", api.KeyUsageKeysMax),
			Body: reflect.TypeFor[api.KeyUsageRequest](), Response: reflect.TypeFor[api.KeyUsage](),
		},
		api.KeyUsageCSVPath: {ID: "getKeyUsageCSV", Summary: "This or last month's usage as CSV, for a file that lists keys", File: true, Text: "text/csv", Query: []Parameter{
			{Name: "name", About: "The key limit.", Required: true},
			{Name: "month", About: "this, last, or one of the two as YYYY-MM. Default this."},
			{Name: "column", About: "The heading of the column with the keys. Default key."},
		}},

		api.SnapshotPath: {ID: "saveSnapshot", Summary: "A snapshot of the cluster's counts, overrides, usage and bill; it needs the admin token", Text: api.SnapshotMediaType},
		api.SnapshotVerifyPath: {
			ID: "verifySnapshot", Summary: "Check a snapshot, and allow one restore of it at this node; it changes nothing", File: true, Response: reflect.TypeFor[api.Snapshot](),
		},
		api.SnapshotRestorePath: {
			ID: "restoreSnapshot", Summary: "Merge the snapshot that this node has just verified into all nodes", File: true, Response: reflect.TypeFor[api.Restored](),
			Query: []Parameter{{
				Name: "old_overrides", Choices: []string{api.RestoreOld, api.SkipOld},
				About: "What to do with the overrides of a snapshot that is 30 days old or more, and could revive removed ones. Without it, such a snapshot is refused.",
			}},
		},

		"/v1/change": {ID: "getChange", Summary: "The progress of a change", Response: change, Query: []Parameter{
			{Name: "epoch", About: "The configuration version (epoch), as VERSION-HASH. Default: the latest."},
		}},
		applyPath:            {ID: "apply", Summary: "Start or plan a change of nodes and budgets", Body: reflect.TypeFor[api.ChangeRequest](), Response: change},
		"/v1/promote":        {ID: "promote", Summary: "End a canary's trial, and give the change to all nodes", Response: change},
		"/v1/abandon":        {ID: "abandon", Summary: "End a canary's trial, and roll the change back", Response: change},
		api.CorrectPath:      {ID: "correct", Summary: "Set the used amount of an allowance", Body: reflect.TypeFor[api.Correction](), Response: reflect.TypeFor[api.Corrected]()},
		api.LossesPath:       {ID: "getLosses", Summary: "The counts, overrides and bills that may have been lost", Response: reflect.TypeFor[api.Losses]()},
		api.AcceptLossesPath: {ID: "acceptLosses", Summary: "Accept losses, and end their alarm", Body: reflect.TypeFor[api.AcceptLosses](), Response: reflect.TypeFor[api.Losses]()},
		"/v1/freeze":         {ID: "freeze", Summary: "Stop this node from borrowing and lending capacity", Response: frozen},
		"/v1/unfreeze":       {ID: "unfreeze", Summary: "Let this node borrow and lend capacity again", Response: frozen},
		"/v1/reach":          {ID: "reach", Summary: "Test whether peers can reach this node", Response: reflect.TypeFor[api.Reach]()},
	}
}

// Operations describes all routes of the admin API. It fails if a route has no description or a
// description has no route.
func Operations() ([]Operation, error) {
	s := &Server{cfg: Config{Gatherer: prometheus.NewRegistry()}, backend: struct{ Backend }{}}
	return describe(s.routes())
}

func describe(routes []route) (all []Operation, err error) {
	unused := descriptions()
	for _, r := range routes {
		// The dashboard's files and the pprof routes are not part of the API.
		if r.scope == public || strings.HasPrefix(r.path, "/debug/") {
			continue
		}
		op, ok := unused[r.path]
		if !ok {
			err = errors.Join(err, fmt.Errorf("route %s has no description in internal/admin/web/describe.go", r.path))
		}
		delete(unused, r.path)
		op.Method = r.method
		op.Path = r.path
		op.Open = r.scope == probe
		all = append(all, op)
	}
	for path := range unused {
		err = errors.Join(err, fmt.Errorf("%s is described, but is no route", path))
	}
	return all, err
}
