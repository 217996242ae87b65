//go:build conformance

package conformance

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// scramCases test enhanced authentication with SCRAM-SHA-256 (RFC 7677). Each has a broker of its own.
func scramCases() []testCase {
	return []testCase{
		{"scram-login", five, scramLogin},
		{"scram-wrong-password", five, scramWrongPassword},
		{"scram-reauthentication", five, scramReauthentication},
		{"scram-small-packets", five, scramSmallPackets},
	}
}

const (
	scramMethod = "SCRAM-SHA-256"
	adaPassword = "correct horse"

	continueAuthentication = 0x18
	reauthenticate         = 0x19
)

// passwordFile writes a password file with the user ada, who may also use SCRAM.
func (e *env) passwordFile() string {
	e.Helper()
	if target.bin == "" {
		e.Skip("needs the project's own program (MYELIN_URL is set)")
	}
	file := filepath.Join(e.TempDir(), "users")
	cmd := exec.Command(target.bin, "passwd", "--scram", "-b", file, "ada", adaPassword)
	cmd.Env = []string{} // the variables MYELIN_… are settings
	if out, err := cmd.CombinedOutput(); err != nil {
		e.Fatalf("passwd: %v\n%s", err, out)
	}
	return file
}

// scramExchange is ada's side of one authentication. Send first, then pass the server's challenge to answer, and its
// last packet to verify.
type scramExchange struct {
	c         *client
	nonce     string
	signature string // that the server must send; set by answer
}

// beginSCRAM starts a broker that offers SCRAM, and sends it a CONNECT with the first message of an exchange.
func (e *env) beginSCRAM(props ...[]byte) *scramExchange {
	e.Helper()
	p := e.own("--authentication-methods", "scram", "--authentication-password-file", e.passwordFile())
	x := &scramExchange{c: p.at(e), nonce: rand.Text()}
	x.c.hail(connect{props: append(props, pStr(pAuthMethod, scramMethod), pStr(pAuthData, x.first()))})
	return x
}

func (x *scramExchange) first() string { return "n,,n=ada,r=" + x.nonce }

func (x *scramExchange) send(code byte, data string) {
	x.c.e.Helper()
	x.c.send(frame(tAUTH<<4, raw(code), properties(pStr(pAuthMethod, scramMethod), pStr(pAuthData, data))))
}

// receive returns the next packet and its authentication data. The packet must have this type and code, and repeat
// the method.
func (x *scramExchange) receive(typ, code byte) (p *packet, data string) {
	x.c.e.Helper()
	p = x.c.next()
	method, _ := p.prop(pAuthMethod)
	if p.typ != typ || p.code != code || method.str != scramMethod {
		x.c.e.Fatalf("got %s, want %s %#x with the method %s", p, typeNames[typ], code, scramMethod)
	}
	property, _ := p.prop(pAuthData)
	return p, property.str
}

// answer reads the server's challenge, sends the proof of a password, and returns the challenge's packet.
func (x *scramExchange) answer(password string) *packet {
	e := x.c.e
	e.Helper()
	p, challenge := x.receive(tAUTH, continueAuthentication)
	fields := map[string]string{}
	for field := range strings.SplitSeq(challenge, ",") {
		name, value, _ := strings.Cut(field, "=")
		fields[name] = value
	}
	salt, errSalt := base64.StdEncoding.DecodeString(fields["s"])
	rounds, errRounds := strconv.Atoi(fields["i"])
	if errSalt != nil || errRounds != nil || !strings.HasPrefix(fields["r"], x.nonce) {
		e.Fatalf("got the challenge %q for the nonce %s", challenge, x.nonce)
	}
	salted, err := pbkdf2.Key(sha256.New, password, salt, rounds, sha256.Size)
	if err != nil {
		e.Fatal(err)
	}
	final := "c=biws,r=" + fields["r"]
	transcript := strings.TrimPrefix(x.first(), "n,,") + "," + challenge + "," + final
	clientKey := sign(salted, "Client Key")
	storedKey := sha256.Sum256(clientKey)
	proof := sign(storedKey[:], transcript)
	subtle.XORBytes(proof, proof, clientKey)
	x.signature = "v=" + base64.StdEncoding.EncodeToString(sign(sign(salted, "Server Key"), transcript))
	x.send(continueAuthentication, final+",p="+base64.StdEncoding.EncodeToString(proof))
	return p
}

// verify reads the packet that reports success, which must prove that the server knows the password.
func (x *scramExchange) verify(typ byte) *packet {
	x.c.e.Helper()
	p, data := x.receive(typ, 0)
	if data != x.signature {
		x.c.e.Fatalf("got the server's signature %q, want %q", data, x.signature)
	}
	return p
}

// again starts a re-authentication on the same connection.
func (x *scramExchange) again() {
	x.c.e.Helper()
	x.nonce = rand.Text()
	x.send(reauthenticate, x.first())
}

func sign(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// scramLogin: the server asks for more with AUTH 0x18, and repeats the method there and in its CONNACK.
func scramLogin(e *env) {
	x := e.beginSCRAM()
	x.answer(adaPassword)
	x.verify(tCONNACK)
	x.c.alive()
}

func scramWrongPassword(e *env) {
	x := e.beginSCRAM()
	x.answer("wrong")
	x.c.refused(0x86, 0x87)
}

// scramReauthentication: success is reported with AUTH 0, and a failure ends the connection.
func scramReauthentication(e *env) {
	x := e.beginSCRAM()
	x.answer(adaPassword)
	x.verify(tCONNACK)

	x.again()
	x.answer(adaPassword)
	x.verify(tAUTH)
	x.c.alive()

	x.again()
	x.answer("wrong")
	x.c.closed(0x86, 0x87)
}

// scramSmallPackets: no AUTH exceeds a Maximum Packet Size that leaves little space beside the method and its data.
func scramSmallPackets(e *env) {
	const limit = 128
	x := e.beginSCRAM(pU32(pMaximumPacket, limit))
	challenge := x.answer(adaPassword)
	x.verify(tCONNACK)
	x.again()
	for _, p := range []*packet{challenge, x.answer(adaPassword), x.verify(tAUTH)} {
		if p.size > limit {
			e.Errorf("got %s of %d bytes, want at most %d", p, p.size, limit)
		}
	}
}
