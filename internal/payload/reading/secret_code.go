package reading

import "regexp"

// The keys action_code and pin_code are ambiguous: machines number their actions, and India's postal codes are called
// PIN codes. A lock need not say that it is one, so the lack of such a sign is not enough to keep a number. The number
// must also be too short for a PIN, or be part of an address.
//
// Only the message itself counts, so that all nodes mask it alike, also before any discovery message has arrived.

var (
	actionNumber = regexp.MustCompile(`^(0|[1-9]\d?\d?)$`)
	postalCode   = regexp.MustCompile(`^"?[1-9]\d{5}"?$`)
	addressField = regexp.MustCompile(`(?i)["_](street|locality|village|town|city|taluka?|tehsil|district|post_office|country)"\s*:`)
	// lockWord matches what the topics and reports of locks, keypads and alarm panels contain, but not clock or block.
	lockWord = regexp.MustCompile(`(?i)(^|[^bc])lock|key.?pad|door|gate([^w]|$)|alarm|disarm|arm_|tamper|"users?"|` +
		`action_(zone|transaction|user|source)`)
)

// codeContext is the message in which a code appears. Each search runs at most once, because there may be many codes.
type codeContext struct {
	topic   string
	payload []byte

	isSearched bool
	mayBeLock  bool
	hasAddress bool
}

// isOrdinaryNumber reports whether a JSON value is no secret, although its key may name the code of a lock.
func (c *codeContext) isOrdinaryNumber(key, value []byte) bool {
	isAction := string(key) == "action_code" && actionNumber.Match(value)
	isPostal := string(key) == "pin_code" && postalCode.Match(value)
	if !isAction && !isPostal {
		return false
	}
	if !c.isSearched {
		c.isSearched = true
		c.mayBeLock = lockWord.MatchString(c.topic) || lockWord.Match(c.payload)
		c.hasAddress = addressField.Match(c.payload)
	}
	return !c.mayBeLock && (isAction || c.hasAddress)
}
