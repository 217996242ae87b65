// Package acl decides who may publish and subscribe where. It reads a policy file with users, roles and rules, or
// Mosquitto's ACL file, into one model, and provides the broker.Authorizer for it. It does not authenticate clients.
//
// policy.go is the model: a list of rules, of which the first match decides. pattern.go compares topic filters,
// yaml.go and mosquitto.go read files, when.go evaluates conditions, and authorizer.go answers the broker.
// delegation.go leaves the decision to a service. Start with Load and Policy.Decide.
package acl
