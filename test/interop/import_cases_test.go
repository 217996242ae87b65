package interop

import "strings"

// Pieces of configurations.
const (
	open1883    = "listener 1883\nallow_anonymous true\n"
	secured     = "certfile server.crt\nkeyfile server.key\ncafile ca.crt\n"
	perListener = "per_listener_settings true\n"
)

// importedLines are about how lines are read.
func importedLines() []importCase {
	return []importCase{
		{name: "everybody", in: "everybody", conf: open1883},
		{name: "anonymous access with a comment", in: "everybody", conf: "listener 1883\nallow_anonymous true   # home network\n"},
		{name: "digits for truth", in: "everybody", conf: "listener 1883\nallow_anonymous 1\nretain_available 1\n"},
		{name: "truth in capitals", in: "nobody", conf: "listener 1883\nallow_anonymous TRUE\n"},
		{name: "yes", in: "nobody", conf: "listener 1883\nallow_anonymous yes\n"},
		{name: "a tab behind the key", in: "nobody", conf: "listener 1883\nallow_anonymous\ttrue\n"},
		{name: "an indented comment", in: "nobody", conf: open1883 + " # comment\n"},
		{name: "an indented line", in: "everybody", conf: "  listener 1883\n  allow_anonymous true\n"},
		{name: "a misspelled option", in: "nobody", conf: open1883 + "pasword_file users\n"},
		{name: "an option in capitals", in: "nobody", conf: open1883 + "Password_File users\n"},
		{name: "lines of Windows", in: "ada bob", conf: "listener 1883\r\npassword_file users\r\nallow_anonymous false\r\n"},
		{name: "UTF-16", in: "everybody", conf: "\xff\xfe" + strings.Join(strings.Split(open1883, ""), "\x00") + "\x00", noted: "UTF-16"},
		{name: "byte-order mark", in: "nobody", conf: "\xef\xbb\xbf" + open1883},
		{name: "a comment in Windows-1252", in: "everybody", conf: "# f\xfcr alle\n" + open1883},
		{name: "a comment behind a listener", in: "everybody", conf: "listener 1883 127.0.0.1 # mine\nallow_anonymous true\n"},
		{name: "a comment in the place of the address", in: "everybody", conf: "listener 1883 # all addresses\nallow_anonymous true\n"},
		{name: "a comment behind a password file", in: "nobody", conf: "listener 1883\npassword_file users # ours\n"},
		{name: "a prefix of identifiers twice", in: "nobody", conf: open1883 + "auto_id_prefix a\nauto_id_prefix a\n"},
		{
			name: "anonymous access twice", in: "ada bob",
			conf: "listener 1883\nallow_anonymous true\nallow_anonymous false\npassword_file users\n",
		},
		{name: "an empty value", in: "nobody", conf: open1883 + "password_file\n"},
		{name: "an option of a bridge without one", in: "nobody", conf: open1883 + "username ada\n"},
		{
			name: "a bridge", in: "everybody", conf: open1883 + "connection cloud\naddress 127.0.0.1:9\n" +
				"topic # both\nremote_password secret\nstart_type lazy\n", noted: "the bridge stays connected",
		},
		{name: "no retained messages", in: "everybody", conf: open1883 + "retain_available false\n"},
		{name: "a limit of payloads", in: "everybody", conf: open1883 + "message_size_limit 1000\n"},
		{
			name: "a limit of connections", in: "everybody",
			conf: "listener 1883\nallow_anonymous true\nmax_connections 12   # small box\n", crowd: 13,
		},
		{name: "connections without a limit", in: "everybody", conf: open1883 + "max_connections -1\n", crowd: 13},
	}
}

// importedListeners are about which listeners there are, and what belongs to them.
func importedListeners() []importCase {
	return []importCase{
		{name: "no configuration", in: "everybody", conf: "\n"},
		{name: "no listener, but passwords", in: "anybody ada bob", conf: "password_file users\n"},
		{
			name: "no listener, passwords and rules", in: "anybody ada bob",
			conf: "allow_anonymous false\npassword_file users\nacl_file rules\n", noted: "Mosquitto ignores this line",
		},
		{name: "a port alone", in: "nobody", conf: "port 1883\n", noted: "accepts no client on it"},
		{name: "a port and everybody", in: "everybody", conf: "port 1883\nallow_anonymous true\n"},
		{
			name: "a port behind a listener", in: "ada bob; ada bob", conf: "listener 1884\nport 1883\npassword_file users\n",
			doors: "1883 1884",
		},
		{
			name: "a port with settings for each", in: "everybody; everybody",
			conf: perListener + "port 1883\nlistener 1884\nallow_anonymous true\n", doors: "1883 1884", noted: "refused, as in Mosquitto",
		},
		{
			name: "a limit before the first listener", in: "everybody; everybody",
			conf: "max_connections 9\nlistener 1884\nallow_anonymous true\n", doors: "1883 1884", noted: "opens another listener",
		},
		{name: "two listeners with one port", in: "nobody", conf: "max_connections 9\nlistener 1883 127.0.0.1\nallow_anonymous true\n"},
		{
			name: "IPv4 and IPv6 with one port", in: "everybody; everybody",
			conf: "listener 1883 0.0.0.0\nlistener 1883 ::\nallow_anonymous true\n", doors: "1883 tcp6:1883",
		},
		{name: "IPv4 alone", in: "everybody; nobody", conf: "listener 1883 0.0.0.0\nallow_anonymous true\n", doors: "1883 tcp6:1883"},
		{name: "IPv6 alone", in: "nobody; everybody", conf: open1883 + "socket_domain ipv6\n", doors: "1883 tcp6:1883"},
		{name: "a mount point before the first listener", in: "nobody", conf: "mount_point home/\n" + open1883},
		{
			name: "client identifiers before the first listener", in: "everybody",
			conf: perListener + "allow_zero_length_clientid true\n" + open1883,
		},
		{name: "rules without a listener", in: "everybody", conf: perListener + "acl_file rules\n", noted: "Mosquitto ignores this line"},
		{
			name: "an empty file of passwords", in: "anybody", conf: open1883 + "password_file none\n",
			files: map[string]string{"none": ""}, noted: "does not start with an empty password file",
		},
		{name: "a limit without a listener", in: "everybody", conf: "max_connections 99\n"},
		{name: "a listener that lets in nobody", in: "nobody", conf: "listener 1883\n"},
		{
			name: "settings for each listener", in: "everybody; ada bob",
			conf:  perListener + "listener 1883\nallow_anonymous true\nlistener 1884\npassword_file users\n",
			doors: "1883 1884", noted: "needs the right password",
		},
		{
			name: "settings for each, with a comment", in: "everybody; ada bob", conf: "per_listener_settings true  # see below\n" +
				"listener 1883\nallow_anonymous true\nlistener 1884\npassword_file users\n",
			doors: "1883 1884", noted: "needs the right password",
		},
		{name: "settings for each, said too late", in: "nobody", conf: "allow_anonymous true\nper_listener_settings true\nlistener 1883\n"},
		{name: "settings for all, said late", in: "everybody", conf: "allow_anonymous true\nper_listener_settings false\nlistener 1883\n"},
		{
			name: "settings for all listeners", in: "anybody ada bob; anybody ada bob",
			conf: "listener 1883\nallow_anonymous true\nlistener 1884\npassword_file users\n", doors: "1883 1884",
		},
		{
			name: "two files of passwords", in: "ada bob; nobody",
			conf:  perListener + "listener 1883\npassword_file users\nlistener 1884\npassword_file others\n",
			files: map[string]string{"others": ""}, doors: "1883 1884",
		},
		{
			name: "an included listener", in: "everybody; everybody", conf: open1883 + "include_dir conf.d\n",
			files: map[string]string{"conf.d/a.conf": "listener 1884\n"}, doors: "1883 1884",
		},
		{name: "a line behind an included listener", in: "nobody; ada bob",
			conf:  perListener + "listener 1883\ninclude_dir conf.d\nallow_anonymous true\n",
			files: map[string]string{"conf.d/a.conf": "listener 1884\npassword_file users\n"}, doors: "1883 1884"},
		{name: "certificates behind an included listener", in: "everybody; everybody",
			conf:  perListener + open1883 + "include_dir conf.d\n" + secured + "require_certificate true\n",
			files: map[string]string{"conf.d/a.conf": "listener 1884\nallow_anonymous true\n"},
			doors: "1883 1884", noted: "loses such lines"},
		{
			name: "an included line for each", in: "nobody", conf: perListener + "listener 1883\ninclude_dir conf.d\n",
			files: map[string]string{"conf.d/a.conf": "allow_anonymous true\n"},
		},
		{
			name: "an included line for all", in: "ada bob", conf: open1883 + "include_dir conf.d\n",
			files: map[string]string{"conf.d/a.conf": "password_file users\nallow_anonymous false\n"},
		},
		{name: "the order of included files", in: "ada bob", conf: "listener 1883\npassword_file users\ninclude_dir conf.d\n",
			files: map[string]string{"conf.d/B.conf": "allow_anonymous false\n", "conf.d/a.conf": "allow_anonymous true\n"}},
		{name: "an include in an included file", in: "ada bob", conf: "listener 1883\npassword_file users\ninclude_dir conf.d\n",
			files: map[string]string{"conf.d/a.conf": "include_dir more\n", "more/a.conf": "allow_anonymous true\n"}},
		{name: "hidden and other files beside included ones", in: "anybody ada bob",
			conf: "listener 1883\npassword_file users\ninclude_dir conf.d\n",
			files: map[string]string{
				"conf.d/.a.conf": "allow_anonymous true\n", "conf.d/b.CONF": "allow_anonymous true\n",
				"conf.d/.conf": "allow_anonymous true\n",
			}},
		{
			name: "an included folder with the name of a file", in: "nobody", conf: open1883 + "include_dir conf.d\n",
			files: map[string]string{"conf.d/a.conf/b.conf": "\n"},
		},
		{
			name: "a plugin", in: "nobody", conf: "listener 1883\nallow_anonymous false\n" +
				"plugin /usr/lib/x86_64-linux-gnu/mosquitto_dynamic_security.so\nplugin_opt_config_file dynsec.json\n",
		},
		{name: "client identifiers with a prefix", in: "ada", conf: open1883 + "clientid_prefixes ada\n", noted: "have this prefix"},
		{name: "client identifiers from user names", in: "ada wrong mute bob eve", conf: open1883 + "use_username_as_clientid true\n"},
		{
			name: "WebSocket", in: "everybody; everybody", conf: open1883 + "listener 9001\nprotocol websockets   # for the browser\n",
			doors: "1883 ws:9001/*",
		},
	}
}

// importedTLS are about certificates.
func importedTLS() []importCase {
	const tls = "listener 8883\n" + secured
	return []importCase{
		{name: "TLS", in: "everybody", conf: tls + "allow_anonymous true\n", doors: "tls:8883"},
		{name: "TLS with passwords", in: "ada bob ada+cert", conf: tls + "password_file users\n", doors: "tls:8883"},
		{
			name: "a certificate without a key", in: "anybody ada wrong mute bob eve; everybody",
			conf: "listener 8883\ncertfile server.crt\nallow_anonymous true\n", doors: "tls:8883 8883",
		},
		{name: "a required certificate without TLS", in: "everybody", conf: open1883 + "require_certificate true\n"},
		{
			name: "certificates for devices only", in: "device ada+cert",
			conf: tls + "allow_anonymous true\nrequire_certificate true   # devices only\n", doors: "tls:8883",
		},
		{
			name: "a certificate and a password", in: "ada+cert", conf: tls + "password_file users\nrequire_certificate true\n",
			doors: "tls:8883",
		},
		{name: "a certificate and nothing else", in: "nobody", conf: tls + "require_certificate true\n", doors: "tls:8883"},
		{name: "names from certificates", in: "device ada+cert",
			conf: tls + "require_certificate true\nuse_identity_as_username true\nacl_file rules\n", doors: "tls:8883",
			files: map[string]string{"rules": "user device\ntopic device/#\n"}},
		{
			name: "names from certificates that are not required", in: "nobody",
			conf: tls + "use_identity_as_username true\nallow_anonymous true\n", doors: "tls:8883",
		},
		{name: "subjects of certificates as names", in: "device ada+cert",
			conf: tls + "require_certificate true\nuse_subject_as_username true\nacl_file rules\n", doors: "tls:8883",
			files: map[string]string{"rules": "user device\ntopic device/#\n"}, noted: "left out"},
		{
			name: "a revoked certificate", in: "nobody",
			conf: tls + "require_certificate true\nallow_anonymous true\ncrlfile revoked.crl\n", doors: "tls:8883",
		},
		{
			name: "another authority of clients", in: "nobody", conf: "listener 8883\ncertfile server.crt\n" +
				"keyfile server.key\ncafile stranger.crt\nrequire_certificate true\nallow_anonymous true\n", doors: "tls:8883",
		},
		{
			name: "an authority of clients without its root", in: "nobody", conf: "listener 8883\n" +
				"certfile server.crt\nkeyfile server.key\ncafile sub.crt\nrequire_certificate true\nallow_anonymous true\n",
			doors: "tls:8883",
		},
		{
			name: "no authority of clients", in: "nobody", conf: "listener 8883\ncertfile server.crt\n" +
				"keyfile server.key\nrequire_certificate true\nallow_anonymous true\n", doors: "tls:8883",
		},
		{
			name: "a certificate without its authority's", in: "everybody",
			conf: "listener 8883\ncertfile alone.crt\nkeyfile alone.key\ncafile sub.crt\nallow_anonymous true\n", doors: "tls:8883",
		},
		{
			name: "an unknown version of TLS", in: "nobody", conf: tls + "allow_anonymous true\ntls_version tlsv1.2 # or later\n",
			doors: "tls:8883",
		},
		{
			name: "pre-shared keys", in: "nobody; nobody", conf: "listener 8883\npsk_hint home\npsk_file keys\nallow_anonymous true\n",
			files: map[string]string{"keys": "ada:0123\n"}, doors: "tls:8883 8883",
		},
	}
}

// importedRules are about access rules.
func importedRules() []importCase {
	rules := func(name, text string) importCase {
		return importCase{
			name: name, in: "anybody ada bob", conf: "listener 1883\nallow_anonymous true\npassword_file users\nacl_file rules\n",
			files: map[string]string{"rules": text},
		}
	}
	twoFiles := func(name, text, noted string) importCase {
		return importCase{
			name: name, in: "everybody; everybody", doors: "1883 1884", files: map[string]string{"second": text}, noted: noted,
			conf: perListener + open1883 + "acl_file rules\nlistener 1884 127.0.0.1\nallow_anonymous true\nacl_file second\n",
		}
	}
	broken := func(name, text string) importCase {
		x := rules(name, text)
		x.in = "nobody"
		return x
	}
	return []importCase{
		rules("rules of the user", "user ada\ntopic readwrite ada/#\n"),
		rules("rules of clients without a name", "topic open\nuser ada\ntopic read bob/x\n"),
		rules("read and write", "user ada\ntopic read open\ntopic write bob/x\nuser bob\ntopic read bob/#\ntopic write open\n"),
		rules("patterns", "pattern readwrite %u/#\npattern read id/%c\npattern write home/+/state\n"),
		rules("a pattern behind a user", "user ada\npattern read open\ntopic write open\n"),
		rules("denied topics", "user ada\ntopic #\ntopic deny ada/#\nuser bob\ntopic deny bob/x\ntopic bob/#\n"),
		rules("a denied pattern", "pattern deny %u/#\npattern #\nuser ada\ntopic ada/x\n"),
		rules("wildcards", "user ada\ntopic +/x\nuser bob\ntopic write #\ntopic read home/+/#\n"),
		broken("a comment behind a topic", "user ada\ntopic read open # for all\ntopic write open\n"),
		rules("indented rules", "user ada\n  topic open\n"),
		rules("a user twice", "user ada\ntopic open\nuser bob\ntopic open\nuser ada\ntopic ada/x\n"),
		rules("only a comment", "# nothing yet\n"),
		{
			name: "an empty file of rules", in: "everybody", conf: open1883 + "acl_file rules\n",
			files: map[string]string{"rules": ""}, noted: "does not start with an empty file",
		},
		broken("an unknown word", "user ada\ntopic readonly open\n"),
		broken("rules with tabs", "user ada\ntopic\tread\topen\n"),
		rules("rules of Windows", "user ada\r\ntopic open\r\n"),
		{
			name: "patterns and a name with a wildcard", in: "everybody", conf: "listener 8883\nallow_anonymous true\nacl_file rules\n" +
				secured, files: map[string]string{"rules": "pattern open\n"}, doors: "tls:8883",
		},
		{
			name: "rules of one listener", in: "everybody; everybody", conf: perListener + open1883 +
				"acl_file rules\nlistener 1884\nallow_anonymous true\n", doors: "1883 1884",
		},
		twoFiles("rules for each listener", "pattern deny %u/#\npattern #\nuser ada\ntopic ada/x\nuser bob\ntopic deny open\n", ""),
		twoFiles("patterns for one listener", "topic write open\npattern readwrite %u/#\npattern read id/%c\npattern read open\n", ""),
		twoFiles("no rights on one listener", "", ""),
		twoFiles("a placeholder that is text", "user ada\ntopic %u/#\nuser bob\ntopic #\ntopic deny bob/%c\n", "narrower: line 2"),
		{
			name: "rules for IPv6 alone", in: "everybody; everybody", doors: "1883 tcp6:1883", noted: "it is left out",
			conf: perListener + "listener 1883 0.0.0.0\nallow_anonymous true\nlistener 1883 ::\nallow_anonymous true\nacl_file rules\n",
		},
		{name: "a name that nobody checks", in: "everybody", conf: open1883 + "acl_file rules\n"},
	}
}
