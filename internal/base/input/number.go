package input

import (
	"errors"
	"math/big"
	"regexp"
	"strings"
)

// These errors are worded to follow a prefix such as `--voters is "x", `.
var (
	// ErrRange is the error for a whole number that its destination cannot hold.
	ErrRange = errors.New("want a whole number from 0 to 9223372036854775807")

	errInvalidInteger = errors.New("want a whole number without a unit, such as 100000")
	errInvalidSize    = errors.New("want a size, such as 16MiB, 1.5GB or 16777216")
	errInvalidBool    = errors.New("want true, false or no value")
)

var (
	// groupedDigits does not match 0,500 or 1 000,500, in which the comma can only be a decimal one.
	groupedDigits      = regexp.MustCompile(`^[+-]?[1-9]\d{0,2}((,\d{3})+|([_ ]\d{3})+)$`)
	underscoredDigits  = regexp.MustCompile(`^[+-]?\d+(_\d+)+$`) // Go's own syntax would read 0_10 as octal
	decimal            = regexp.MustCompile(`^[+-]?\d+(\.\d+)?([eE]\+?\d{1,2})?$`)
	ambiguousThousands = regexp.MustCompile(`\.000$`) // 1.000 is one in some countries and a thousand in others
	sizeWithUnit       = regexp.MustCompile(`^(\d+\.?\d*|\.\d+)\s*(?:b|([kmgtpe])(i?)b?)$`)
)

// Integer normalizes a whole number to plain decimal digits. It accepts thousands separators, and the floating-point
// notation that Helm and jq use for large numbers. A leading zero does not make a number octal.
func Integer(text string) (string, error) {
	text = Value(text)
	if groupedDigits.MatchString(text) || underscoredDigits.MatchString(text) {
		text = strings.NewReplacer(",", "", "_", "", " ", "").Replace(text)
	}
	if !decimal.MatchString(text) {
		if n, ok := new(big.Int).SetString(text, 0); ok { // Go's own syntax, such as 0x10
			return n.String(), nil
		}
		return "", errInvalidInteger
	}
	if n, ok := new(big.Rat).SetString(text); ok && n.IsInt() && !ambiguousThousands.MatchString(text) {
		return n.Num().String(), nil
	}
	return "", errInvalidInteger
}

// Size normalizes a size to a number of bytes in plain decimal digits. It accepts everything that Integer accepts, and
// a number with a decimal (MB, M) or binary (MiB, Mi) unit. It rounds down to whole bytes.
func Size(text string) (string, error) {
	if n, err := Integer(text); err == nil {
		return n, nil
	}
	parts := sizeWithUnit.FindStringSubmatch(strings.ToLower(Value(text)))
	if parts == nil {
		return "", errInvalidSize
	}
	size, _ := new(big.Rat).SetString(parts[1]) // the pattern has checked it
	prefix, base := parts[2], big.NewRat(1000, 1)
	if parts[3] == "i" {
		base = big.NewRat(1024, 1)
	}
	for range strings.Index(" kmgtpe", prefix) {
		size.Mul(size, base)
	}
	bytes := new(big.Int).Quo(size.Num(), size.Denom())
	if !bytes.IsInt64() {
		return "", errInvalidSize
	}
	return bytes.String(), nil
}

// Bool returns "true" or "false" for the usual spellings of either.
func Bool(text string) (string, error) {
	switch strings.ToLower(Value(text)) {
	case "true", "t", "1", "yes", "y", "on":
		return "true", nil
	case "false", "f", "0", "no", "n", "off":
		return "false", nil
	}
	return "", errInvalidBool
}
