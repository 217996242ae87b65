package store

// Amendment changes one subscription of an absent client. See Cluster.Amend.
type Amendment struct {
	// Session names the client. Its other fields are used only if the amendment creates the session.
	Session ClaimRequest
	Claim   uint64 // the SessionInfo.Claim of the session; 0 creates one
	Sub     Sub
	Remove  bool
}

// Apply adds the subscription to s, or removes it. If done is false, c is called when the change is stored.
func (a *Amendment) Apply(s Session, c Completer) (done bool) {
	if a.Remove {
		return s.Unsubscribe([]string{a.Sub.Filter}, c, 0)
	}
	return s.Subscribe([]Sub{a.Sub}, c, 0)
}

// NamedUser is the broker.Client.Proof of a client that has never connected. The client has shown no credentials; an
// operator has stated which user it belongs to.
type NamedUser struct{}
