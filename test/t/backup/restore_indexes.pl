# A restore builds the indexes of a large table after loading it, unless that could fail.  Either way they are complete.
use strict;
use warnings;

use PaxosKV::Ctl;
use PaxosKV::Primary;
use PostgreSQL::Test::Utils;
use Test::More;

my $file = PostgreSQL::Test::Utils::tempdir() . '/backup';
my $old = PaxosKV::Primary->new(nodes => 1);
$old->as_app(
	q{
	CREATE TABLE plain (id int PRIMARY KEY, name text UNIQUE DEFERRABLE, tags int[]);
	CREATE INDEX ON plain USING gin (tags);
	INSERT INTO plain SELECT i, md5(i::text), ARRAY[i % 2] FROM generate_series(1, 12000) AS i;
	CREATE FUNCTION inner_double(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 2 * $1; END';
	CREATE FUNCTION outer_double(int) RETURNS int IMMUTABLE LANGUAGE plpgsql SET search_path = public AS 'BEGIN RETURN inner_double($1); END';
	CREATE TABLE computed (id int);
	CREATE INDEX ON computed (outer_double(id));
	INSERT INTO computed SELECT generate_series(1, 12000)});
is((PaxosKV::Ctl->new($old)->run('backup', $file))[0], 0, 'a backup');
$old->stop(1);

my $new = PaxosKV::Primary->new(nodes => 2, replicate => 0);
is((PaxosKV::Ctl->new($new)->run('restore', $file))[0], 0, 'a restore');
my $counts = q{
	SET enable_seqscan = off;
	SELECT (SELECT count(*) FROM plain WHERE id > 0), (SELECT count(*) FROM plain WHERE name > ''),
		(SELECT count(*) FROM plain WHERE tags @> '{1}'), (SELECT count(*) FROM computed WHERE outer_double(id) > 0)};
for my $id ($new->ids)
{
	$new->wait_for("node $id to open", sub { $new->try($id, 'SELECT paxos_sync()')->{ok} });
	is($new->query($id, $counts), '12000|12000|6000|12000', "node $id finds all rows through the indexes");
}
like($new->try_as_app('INSERT INTO plain VALUES (12000)')->{err}, qr/duplicate key/, 'the primary key is enforced');

done_testing();
