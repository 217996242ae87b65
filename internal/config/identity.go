package config

import "time"

// Authentication says who may connect.
type Authentication struct {
	// Authentication methods, tried in this order: `certificate`: the client's certificate contains its user name;
	// `password_file`: user name and password from that file; `scram`: the same by SCRAM-SHA-256; `jwt`: a token, see
	// section `jwt`; `http`: a service decides, see section `auth_http`; `anonymous`: clients without credentials. A
	// method accepts, refuses, or does not know the credentials. A client that no method accepts is refused. A listener
	// can have its own list `authentication`. If there is no method anywhere, everybody may connect.
	Methods []string `key:"methods" words:"certificate password_file scram jwt http anonymous"`
	// File of users with lines `USER:HASH`, written by `myelin passwd`; Mosquitto's files work, too. It is read again
	// when it changes and at SIGHUP. An invalid line affects only its user; a file without a valid line changes
	// nothing. A relative path in the configuration file is relative to that file's folder.
	PasswordFile string `key:"password_file,file"`
	// Number of passwords that are hashed at the same time. Each takes a processor and, by default, 19 MiB. 0: half of
	// the processors that the program may use.
	Workers int `key:"workers" range:"0..1024" reload:"restart"`
	// Number of clients that may wait for that. Others are told that the server is busy (MQTT 5: reason code 0x89).
	Queue int `key:"queue" default:"1024" range:"1..1048576" reload:"restart"`
	// Time for which a returning client's password is not hashed again. Only a keyed digest is kept, in memory, never
	// the password. 0: always hash.
	Remember time.Duration `key:"remember" default:"10m" range:"0..24h" reload:"restart"`
	// Delay of the answer to a wrong password. It doubles with each further one for the same user, and from the fifth
	// on for the same address. Correct passwords are not delayed. 0: no delay.
	SlowDown time.Duration `key:"slow_down" default:"250ms" range:"0..1m" reload:"restart"`
	// Longest such delay.
	SlowDownMax time.Duration `key:"slow_down_max" default:"5s" range:"0..1m" reload:"restart"`
}

// JWT says which tokens authenticate a client, and what they say about it.
type JWT struct {
	// File, or list of files, with the keys that sign tokens: PEM with public keys or certificates, a JWK or a set of
	// them, or a secret of at least 32 bytes. They are read again when they change.
	Keys []string `key:"keys,file"`
	// URL of a JWK set, `http://` or `https://`. Needs `audience`. Keys stay in use while the server cannot be reached.
	URL string `key:"url" check:"web"`
	// How often the set is fetched. It is also fetched when a token names an unknown key, at most every ten seconds.
	Refresh time.Duration `key:"refresh" default:"1h" range:"10s..720h"`
	// Accepted algorithms. None: every algorithm that fits the key. A key is never used for an algorithm of another
	// kind.
	Algorithms []string `key:"algorithms" words:"HS256 HS384 HS512 RS256 RS384 RS512 PS256 PS384 PS512 ES256 ES384 ES512 EdDSA"`
	// Required claim `iss`. Empty: any.
	Issuer string `key:"issuer"`
	// Accepted values of the claim `aud`. None: any.
	Audience []string `key:"audience"`
	// Tolerated clock difference for `exp` and `nbf`.
	Leeway time.Duration `key:"leeway" default:"30s" range:"0..1h"`
	// Claim with the user name, which replaces that of the CONNECT.
	Username string `key:"username" default:"sub" check:"claim"`
	// Claim with the client identifier that the client must use. Empty: any.
	ClientID string `key:"client_id"`
	// Claim with access rules for the client, see docs/authorization.md. Empty: none.
	Rules string `key:"rules"`
}

// AuthHTTP describes a service that decides who may connect.
type AuthHTTP struct {
	// URL of the service. It gets a POST request for each client, see docs/authentication.md.
	URL string `key:"url" check:"web"`
	// File with a token that is sent as `Authorization: Bearer`. Empty: none.
	TokenFile string `key:"token_file,file"`
	// Longest time for a request. After it the client is told to try again (MQTT 5: reason code 0x88).
	Timeout time.Duration `key:"timeout" default:"3s" range:"10ms..1m"`
	// Number of simultaneous requests. Four times as many clients may wait; others are told that the server is busy.
	Requests int `key:"requests" default:"32" range:"1..10000"`
	// Longest time for which an answer that allows this is reused. 0: never.
	Cache time.Duration `key:"cache" default:"5m" range:"0..24h"`
}

// Authorization names the rules that say who may publish and subscribe where.
type Authorization struct {
	// File with the rules that say who may publish and subscribe where, see docs/authorization.md. Everything that no
	// rule allows is denied. The file is read again when it changes and at SIGHUP; if it has an error, the previous
	// rules stay in effect. A relative path in the configuration file is relative to that file's folder. Empty:
	// everybody may do everything.
	Policy string `key:"policy,file"`
	// Format of that file: YAML, or an ACL file of Mosquitto. `auto`: YAML if the name ends in .yaml or .yml, else
	// Mosquitto.
	Format string `key:"format" default:"auto" words:"auto yaml mosquitto"`
	// What happens to a subscription to more than the client may read: `refuse` it, or grant every subscription and
	// `filter` the messages, as Mosquitto does.
	Subscribe string `key:"subscribe" default:"refuse" words:"refuse filter"`
}
