package session

// NamedLimit is a limit of a queue, with the settings that it comes from.
type NamedLimit struct {
	Name  string // the general setting
	Quota string // the setting that replaces it, or ""
	Limit int
	// Grows means that the limit follows the machine. For a queue with messages, Limit is then an estimate; see
	// Limits.Capacity. For an empty one, it is the default.
	Grows bool
}
