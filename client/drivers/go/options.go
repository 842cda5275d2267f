package domicile

// #include <domicile.h>
import "C"

import (
	"math"
	"strings"
	"time"
)

// A ReadLevel says how fresh a read must be.
type ReadLevel int

// The nearest replica that can meet the level answers the read.
const (
	ReadStrong  ReadLevel = C.DOM_STRONG  // Linearizable. This is the default.
	ReadSession ReadLevel = C.DOM_SESSION // Includes what the session has written and read. Needs InSession.
	ReadBounded ReadLevel = C.DOM_BOUNDED // No older than MaxStaleness.
	ReadNearest ReadLevel = C.DOM_NEAREST // Whatever the replica has.
)

// An Option adjusts one operation. The operation fails with ErrInvalid if an option is out of range.
type Option func(*options)

type options struct {
	timeout, maxStaleness             time.Duration
	level                             ReadLevel
	session                           *Session
	ttlMillis                         uint64
	expiresMillis                     int64
	policy, home, writtenFor, readFor *string // nil if not given. An empty name must not turn a guard off.
	requireHome                       *string
	traceparent                       string
	index                             bool
	err                               error
}

// Timeout replaces Config.Timeout. In a scan or stream it applies to each request.
func Timeout(d time.Duration) Option {
	return func(o *options) { o.timeout = o.positive("Timeout", d) }
}

// Level sets the read level.
func Level(level ReadLevel) Option {
	return func(o *options) {
		if level < ReadStrong || level > ReadNearest {
			o.err = invalid("%d is not a read level", level)
		}
		o.level = level
	}
}

// MaxStaleness sets the bound for Level(ReadBounded).
func MaxStaleness(d time.Duration) Option {
	return func(o *options) { o.maxStaleness = o.positive("MaxStaleness", d) }
}

// InSession records the operation in a session, and names the session for Level(ReadSession).
func InSession(session *Session) Option { return func(o *options) { o.session = session } }

// TTL makes the written value expire after d, rounded up to a millisecond. By default the policy's TTL applies.
func TTL(d time.Duration) Option {
	return func(o *options) { o.ttlMillis = uint64(ceilMillis(o.positive("TTL", d))) }
}

// NoExpiry keeps the written value even if its policy has a TTL.
func NoExpiry() Option { return func(o *options) { o.ttlMillis = math.MaxUint64 } }

// ExpiresAt makes the written value expire at t.
func ExpiresAt(t time.Time) Option {
	return func(o *options) {
		if t.Before(time.UnixMilli(1)) || t.After(time.UnixMilli(math.MaxInt64)) {
			o.err = invalid("the expiry time %v is out of range", t)
		}
		o.expiresMillis = t.UnixMilli()
	}
}

// RequirePolicy fails the operation with ErrPolicyMismatch unless the key is bound to this policy.
func RequirePolicy(name string) Option { return func(o *options) { o.policy = &name } }

// Home names the policy that becomes the home of the written key's subject, if it has none yet.
// It limits a scan, list of subjects, watch or new feed to what that policy stores.
func Home(policy string) Option { return func(o *options) { o.home = &policy } }

// RequireHome is like Home for a write, which also fails with ErrPolicyMismatch if a subject has another home.
func RequireHome(policy string) Option { return func(o *options) { o.requireHome = &policy } }

// Index lets a scan with the option Home send that policy the prefix and bounds, which must name no subject before
// their first {. Other operations ignore it.
func Index() Option { return func(o *options) { o.index = true } }

// WrittenFor refuses a write unless the policy's write_from allows this place as well as the client's.
func WrittenFor(place string) Option { return func(o *options) { o.writtenFor = &place } }

// ReadFor refuses a read unless the policy's read_from allows this place as well as the client's.
func ReadFor(place string) Option { return func(o *options) { o.readFor = &place } }

// Traceparent attaches a W3C Trace Context header. A malformed one is ignored.
func Traceparent(header string) Option {
	if strings.ContainsRune(header, 0) {
		header = ""
	}
	return func(o *options) { o.traceparent = header }
}

func collect(opts []Option) *options {
	o := new(options)
	for _, apply := range opts {
		apply(o)
	}
	return o
}

func (o *options) positive(name string, d time.Duration) time.Duration {
	if d <= 0 {
		o.err = invalid("%s must be positive, not %v", name, d)
	}
	return d
}

// toC converts the options, and reports errors in a.err. Keep o alive while the result is in use: it owns the session.
func (o *options) toC(a *arena) *C.dom_options {
	a.err = o.err
	name := func(option string, value *string) *C.char {
		if value == nil {
			return nil
		}
		if *value == "" {
			a.err = invalid("%s is empty", option)
		}
		return a.text(option, *value)
	}
	converted := &C.dom_options{
		size:             C.sizeof_dom_options,
		timeout_ms:       a.millis("Timeout", o.timeout),
		read:             C.enum_dom_read(o.level),
		staleness_max_ms: a.millis("MaxStaleness", o.maxStaleness),
		ttl_ms:           C.uint64_t(o.ttlMillis),
		expires_at_ms:    C.int64_t(o.expiresMillis),
		policy:           name("RequirePolicy", o.policy),
		home:             name("Home", o.home),
		require_home:     name("RequireHome", o.requireHome),
		written_for:      name("WrittenFor", o.writtenFor),
		read_for:         name("ReadFor", o.readFor),
		traceparent:      a.optionalText("Traceparent", o.traceparent),
	}
	if o.session != nil && a.err == nil {
		converted.session, a.err = o.session.handle()
	}
	return converted
}
