package paxoskv

// Checks of the caller's SQL.

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
)

var (
	quoted     = regexp.MustCompile(`(?is)--[^\n]*|/\*.*?\*/|\bE'(?:[^'\\]|\\.|'')*'|'[^']*'|\$(?:[a-z_]\w*)?\$.*?\$\w*\$`)
	keyWrite   = regexp.MustCompile(`\bpaxos_(?:put|insert|update|cas|delete|batch|clear|increment|txn|lease_put)\w*\s*\(`)
	tableWrite = regexp.MustCompile(`\b(?:insert\s+into|delete\s+from|merge\s+into|update\s[^(]*?\bset)\b`)
	idArgument = regexp.MustCompile(`\brequest_id\s*(?:=>|:=)\s*(?:\$(\d+)|(?:cast\s*)?\(\s*\$(\d+)(?:\s+as\s+\w+|::\w+)?\s*\))(?:\s*::\s*[\w.]+)*\s*[,)]`)
)

// isOption returns whether pgx takes the argument for an option, and not for a parameter.
func isOption(arg any) bool {
	switch arg.(type) {
	case pgx.QueryExecMode, pgx.QueryResultFormats, pgx.QueryResultFormatsByOID:
		return true
	}
	return false
}

// startOfCall returns the position after the parenthesis that encloses the given one.
func startOfCall(code string, position int) int {
	for depth := 0; position > 0; position-- {
		if code[position-1] == ')' {
			depth++
		} else if code[position-1] == '(' {
			if depth--; depth < 0 {
				break
			}
		}
	}
	return position
}

func checkWrite(sql string, args []any) error {
	parameters := 1
	for _, arg := range args {
		if _, isRewriter := arg.(pgx.QueryRewriter); isRewriter {
			return errors.New("pgx.NamedArgs and other rewriters would drop the request ID; pass $1, $2 and so on, and the last as request_id")
		}
		if !isOption(arg) {
			parameters++
		}
	}
	code := strings.ToLower(strings.ReplaceAll(quoted.ReplaceAllString(sql, " "), `"`, ""))
	argument := idArgument.FindStringSubmatchIndex(code)
	if argument == nil || string(idArgument.ExpandString(nil, "$1$2", code, argument)) != strconv.Itoa(parameters) {
		return errors.New("the statement must pass its last parameter as request_id => $" + strconv.Itoa(parameters))
	}
	isCovered := !tableWrite.MatchString(code)
	for _, write := range keyWrite.FindAllStringIndex(code, -1) {
		isCovered = isCovered && write[1] == startOfCall(code, argument[0])
	}
	if !isCovered {
		return errors.New("the statement has a write that its request ID does not cover; use Txn for several writes")
	}
	return nil
}
