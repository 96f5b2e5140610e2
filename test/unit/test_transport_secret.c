/*
 * test_transport_secret.c - which files may hold the nodes' secret, and what of their text it is.
 */
#include "libs/transport/secret.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "unit.h"

static const char *trouble_of(mode_t mode, uid_t owner)
{
	struct stat st = {.st_mode = mode, .st_uid = owner};

	return secret_file_trouble(&st);
}

/* PostgreSQL's rule for the key of its certificate (be-secure-common.c). */
static void owners_and_modes(void)
{
	static const struct
	{
		mode_t mode;
		bool of_root; /* may it be so, if root owns the file */
		bool of_user; /* ... if the server's user does */
	} table[] = {
		{0600, true, true},   {0400, true, true},   {0640, true, false},  {0440, true, false},
		{0660, false, false}, {0450, false, false}, {0604, false, false}, {0444, false, false},
		{0601, false, false}, {0777, false, false},
	};

	for (unsigned i = 0; i < sizeof(table) / sizeof(table[0]); i++)
	{
		ok((trouble_of(S_IFREG | table[i].mode, 0) == NULL) == table[i].of_root, "mode %o, root's",
		   table[i].mode);
		ok((trouble_of(S_IFREG | table[i].mode, 1000) == NULL) == table[i].of_user, "mode %o, the user's",
		   table[i].mode);
	}
	ok(trouble_of(S_IFDIR | 0700, 1000) != NULL, "no directory");
	ok(trouble_of(S_IFIFO | 0600, 1000) != NULL, "no pipe");
	ok(trouble_of(S_IFCHR | 0600, 1000) != NULL, "no device");
}

static void write_file(const char *path, const char *text)
{
	FILE *file = fopen(path, "w");

	fputs(text, file);
	fclose(file);
	chmod(path, 0600);
}

/* NULL: the file at "path" gives that text. */
static const char *reads(const char *path, const char *text)
{
	uint8_t secret[TRANSPORT_SECRET_MAX + 1];
	uint32_t length = 0;
	const char *trouble = secret_read(path, secret, &length);

	if (trouble != NULL)
		return trouble;
	return length == strlen(text) && memcmp(secret, text, length) == 0 ? NULL : "another text";
}

static void is_refused(const char *path, const char *why)
{
	const char *trouble = reads(path, "");

	ok(trouble != NULL && strstr(trouble, why) != NULL, "%s: %s", why, trouble != NULL ? trouble : "taken");
}

static void files(void)
{
	char directory[] = "/tmp/test_transport_secret.XXXXXX";
	char text[TRANSPORT_SECRET_MAX + 3];

	if (mkdtemp(directory) == NULL || chdir(directory) != 0)
		abort();
	write_file("plain", "pear\n");
	ok(reads("plain", "pear") == NULL, "a line");
	/* Version 0.2.0 takes the same of it. */
	write_file("around", "\xEF\xBB\xBF\n pear \r\n\r\n");
	ok(reads("around", "\xEF\xBB\xBF\n pear ") == NULL, "all but the line ends behind it");
	/* As Kubernetes mounts it: a link to a link. */
	ok(symlink("plain", "data") == 0 && symlink("data", "link") == 0 && reads("link", "pear") == NULL,
	   "a symbolic link");
	is_refused("none", strerror(ENOENT));
	is_refused(".", "a directory");
	ok(mkfifo("pipe", 0600) == 0, "a pipe that nobody writes to");
	is_refused("pipe", "not a regular file");
	write_file("empty", "");
	is_refused("empty", "it is empty");
	write_file("blank", "\xEF\xBB\xBF \n\n");
	is_refused("blank", "it is empty");
	memset(text, 'x', sizeof(text));
	text[TRANSPORT_SECRET_MAX + 1] = '\0';
	write_file("long", text);
	is_refused("long", "longer than 4,096 bytes");
	text[TRANSPORT_SECRET_MAX] = '\0';
	write_file("long", text);
	ok(reads("long", text) == NULL, "the longest one");
	chmod("plain", 0644);
	is_refused("plain", "group or world access");
	if (system("rm -r \"$PWD\"") != 0)
		abort();
}

static void lists(void)
{
	static const struct
	{
		const char *text;
		const char *secrets; /* with a comma between them */
	} table[] = {
		{"pear", "pear"},
		{"\xEF\xBB\xBF pear \r\n", "pear"},
		{"\n\r\n pear\n\t\napple pie \r\n", "pear,apple pie"},
		{"new\nold", "new,old"},
		{"", ""},
		{" \n \n", ""},
		{"-----BEGIN KEY-----\nabc\n-----END KEY-----\n", "-----BEGIN KEY-----\nabc\n-----END KEY-----"},
		{"# Ansible managed\npear\n  #apple\n", "pear"},
		{"---\n; a header\n// another one\n-- and this\n/*\n * a block\n */\npear", "pear"},
		{"# only a comment\n", ""},
		{"#x7Kq\n", "#x7Kq"},
		{"//8Zq\npear", "//8Zq,pear"},
		{"# a key\n-----BEGIN KEY-----\nabc\n-----END KEY-----\n",
		 "-----BEGIN KEY-----\nabc\n-----END KEY-----"},
		{"a\nb\nc\nd\ne\nf\ng\nh\ni\nj\nk\nl\nm\nn\no\np\nq", "a,b,c,d,e,f,g,h,i,j,k,l,m,n,o"},
	};

	for (unsigned i = 0; i < sizeof(table) / sizeof(table[0]); i++)
	{
		struct secret list[SECRETS_MAX];
		uint32_t n = secret_list((const uint8_t *) table[i].text, (uint32_t) strlen(table[i].text), list);
		char found[200] = "";

		for (uint32_t k = 0; k < n; k++)
			sprintf(found + strlen(found), "%s%.*s", k > 0 ? "," : "", (int) list[k].length, list[k].bytes);
		ok(strcmp(found, table[i].secrets) == 0, "text %u has %u secrets", i, n);
	}
}

int main(void)
{
	alarm(60); /* nothing here may wait */
	owners_and_modes();
	lists();
	files();
	return done();
}
