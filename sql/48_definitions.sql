-- CREATE, ALTER and DROP in schema "replicated", as programs send them.

-- refused, if nobody has asked for it
CREATE TABLE replicated.plants (id int PRIMARY KEY);

SET paxoskv.replicate_definitions = on;
CREATE TABLE replicated.plants (id int PRIMARY KEY);
CREATE TABLE IF NOT EXISTS replicated.plants (id int PRIMARY KEY);
CREATE TABLE replicated.plants (id int PRIMARY KEY);

-- names without a schema: what the session finds
CREATE TABLE plants (a int);
ALTER TABLE plants ADD b int;
DROP TABLE plants;
SET search_path = replicated, public;
CREATE TABLE "Größe ""XL""" ("a b" text PRIMARY KEY, note text DEFAULT 'it''s; fine');
COMMENT ON COLUMN "Größe ""XL"""."a b" IS 'it''s';
CREATE TEMPORARY TABLE plants (a int);
ALTER TABLE plants ADD b int;
DROP TABLE plants;
CREATE TABLE public.only_here (a int);
CREATE INDEX ON only_here (a);
DROP TABLE only_here, plants;
CREATE TABLE weeds (id int PRIMARY KEY);
DROP TABLE weeds, nothing;
DROP TABLE IF EXISTS weeds, elsewhere.nothing;
SET search_path = public;
DROP TABLE IF EXISTS replicated.weeds, plants;
SET search_path = replicated, public;
DROP TABLE IF EXISTS nothing, weeds;
DROP TABLE IF EXISTS nothing;
DROP TABLE only_here;

-- each kind, and what the client is told
\set QUIET off
ALTER TABLE plants ADD name text; -- a comment
CREATE INDEX plants_name ON plants (name);
ALTER INDEX plants_name RENAME TO names;
ALTER TABLE plants RENAME name TO title;
CREATE STATISTICS titles ON id, title FROM plants;
CREATE SEQUENCE numbers;
ALTER SEQUENCE numbers CACHE 5;
CREATE VIEW titles_only AS SELECT title FROM plants;
CREATE RULE only_here AS ON UPDATE TO titles_only DO INSTEAD NOTHING;
CREATE TYPE state AS ENUM ('new');
ALTER TYPE state ADD VALUE 'old';
ALTER TYPE state RENAME TO states;
CREATE DOMAIN short AS text CHECK (length(VALUE) < 9);
ALTER DOMAIN short SET DEFAULT 'x';
ALTER DOMAIN short RENAME CONSTRAINT short_check TO is_short;
COMMENT ON CONSTRAINT is_short ON DOMAIN short IS 'eight letters';
CREATE TYPE pair AS (a int, b int);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE OR REPLACE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETRUN NEW; END';
CREATE FUNCTION typo() RETURNS text LANGUAGE sql AS 'SELECT tilte FROM plants';
CREATE TRIGGER note BEFORE INSERT ON plants FOR EACH ROW EXECUTE FUNCTION note();
CREATE POLICY everybody ON plants USING (true);
ALTER POLICY everybody ON plants USING (id > 0);
COMMENT ON POLICY everybody ON plants IS 'all';
DROP POLICY everybody ON plants;
DROP TRIGGER note ON plants;
DROP FUNCTION note();
DROP DOMAIN short;
DROP TYPE states;
DROP STATISTICS titles;
DROP SEQUENCE numbers;
DROP VIEW titles_only;
DROP INDEX names;
\set QUIET on

-- PostgreSQL's own errors
\set VERBOSITY sqlstate
CREATE STATISTICS wrong ON id, title FROM plants NATURAL JOIN plants AS others;
CREATE STATISTICS wrong ON id, title FROM (SELECT 1) AS others;
\set VERBOSITY default

-- a transaction block could not take it back
BEGIN;
CREATE TABLE trees (id int PRIMARY KEY);
ROLLBACK;
CREATE TABLE trees (id int PRIMARY KEY)\; CREATE INDEX ON trees (id);
DO 'BEGIN CREATE TABLE trees (id int PRIMARY KEY); END';
CREATE TABLE trees AS SELECT 1 AS id;
CREATE INDEX CONCURRENTLY ON plants (title);
BEGIN READ ONLY;
DROP TABLE plants;
ROLLBACK;
SET standard_conforming_strings = off;
SET escape_string_warning = off;
CREATE TABLE trees (name text PRIMARY KEY DEFAULT 'a\\b');
RESET escape_string_warning;
RESET standard_conforming_strings;
CREATE ROLE planter;
SET ROLE planter;
DROP TABLE replicated.plants;
RESET ROLE;
DROP ROLE planter;

DROP TABLE plants, "Größe ""XL""";
SELECT sql FROM paxoskv.definitions ORDER BY slot;
-- COPY accepts the view, which was a table before 0.5.0.
COPY paxoskv.definitions (sql) TO STDOUT (FORMAT csv, HEADER, FORCE_QUOTE (sql));
\copy paxoskv.definitions TO '/dev/null'
RESET search_path;
RESET paxoskv.replicate_definitions;
