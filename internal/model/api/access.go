package api

// AccessPath is the route of [Access].
const AccessPath = "/v1/access"

// Role is a set of permissions at the admin interface.
type Role string

// The roles. Each allows all that the one before does.
const (
	RoleRead  Role = "read"  // admin.read_token_file
	RoleKeys  Role = "keys"  // admin.keys_token_file
	RoleAdmin Role = "admin" // admin.token_file, or a node that requires no token
)

// Access says what the request's token allows.
type Access struct {
	// Role is read, keys or admin.
	Role Role `json:"role"`
}
