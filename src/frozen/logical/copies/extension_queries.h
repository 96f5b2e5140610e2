/*
 * extension_queries.h - the queries with which schema_dump.c finds what pg_dump omits about extensions.
 *
 * Where there is a parameter, it is the extension's name.
 */
#ifndef PAXOSKV_PRIMARY_COPIES_EXTENSION_QUERIES_H
#define PAXOSKV_PRIMARY_COPIES_EXTENSION_QUERIES_H

#include "frozen/logical/roles.h"

#define EXTENSION_FACTS                                                                                      \
	"SELECT unnest(ARRAY[extname::text, extversion, pg_get_userbyid(extowner)::text, nspname::text]) "       \
	"FROM pg_extension JOIN pg_namespace AS n ON n.oid = extnamespace WHERE extname = $1"
/*
 * A table comes before its sequences, which follow it to the new owner.  The bootstrap superuser, who runs these statements, has no
 * rows in pg_shdepend, and must get back the members that a script creates as the extension's owner.  A table that the receiver has
 * deferred gets its owner from TABLE_DEFINITIONS.
 */
#define MEMBER_OWNERS                                                                                        \
	"SELECT format('ALTER %s %s OWNER TO %s', upper(regexp_replace(replace(replace(type, '-', ' '), "        \
	"'aggregate', 'routine'), '^table$', 'table if exists')), identity, owner) "                             \
	"FROM pg_extension AS e "                                                                                \
	"JOIN pg_depend AS d ON (d.refclassid, d.refobjid, d.deptype) = (e.tableoid, e.oid, 'e'), "              \
	"LATERAL (SELECT quote_ident(rolname) FROM pg_shdepend AS s JOIN pg_authid AS r ON r.oid = s.refobjid "  \
	"JOIN pg_database AS b ON b.oid = s.dbid AND datname = current_database() "                              \
	"WHERE (s.classid, s.objid, s.deptype) = (d.classid, d.objid, 'o') "                                     \
	"AND NOT (r.oid = extowner AND rolsuper) AND ('r', rolname) IN (TABLE paxoskv.replicated_objects) "      \
	"UNION ALL SELECT 'CURRENT_USER' WHERE extowner <> 10 AND (d.classid, d.objid, 10) IN ( "                \
	"SELECT tableoid, oid, relowner FROM pg_class UNION ALL SELECT tableoid, oid, proowner FROM pg_proc "    \
	"UNION ALL SELECT tableoid, oid, typowner FROM pg_type "                                                 \
	"UNION ALL SELECT tableoid, oid, nspowner FROM pg_namespace)) AS o (owner), "                            \
	"pg_identify_object(d.classid, d.objid, 0) WHERE ('e', extname) IN (TABLE paxoskv.replicated_objects) "  \
	"AND NOT EXISTS (SELECT FROM pg_depend AS i "                                                            \
	"WHERE (i.classid, i.objid, i.objsubid, i.deptype) = (d.classid, d.objid, 0, 'i') "                      \
	"AND (" PG_MAJORVERSION " >= 17 OR d.objid NOT IN (SELECT rngmultitypid FROM pg_range))) "               \
	"ORDER BY type = 'sequence', 1"

/* Users make functions such as unaccent() immutable in order to index them. */
#define IMMUTABLE_MEMBERS                                                                                    \
	"SELECT DISTINCT format('ALTER FUNCTION %s IMMUTABLE', p.oid::regprocedure) FROM pg_extension AS e "     \
	"JOIN pg_depend AS m ON (m.refclassid, m.refobjid, m.deptype) = (e.tableoid, e.oid, 'e') "               \
	"JOIN pg_proc AS p ON (p.tableoid, p.oid) = (m.classid, m.objid) "                                       \
	"JOIN pg_depend AS u ON (u.refclassid, u.refobjid) = (m.classid, m.objid) WHERE provolatile = 'i' "      \
	"AND u.classid IN ('pg_class'::regclass, 'pg_attrdef'::regclass) "                                       \
	"AND ('e', extname) IN (TABLE paxoskv.replicated_objects) ORDER BY 1"

#define IS_CREATABLE_BY_OWNER                                                                                \
	"SELECT name FROM pg_extension "                                                                         \
	"JOIN pg_available_extension_versions ON (name, version) = (extname, extversion) "                       \
	"WHERE extname = $1 AND (trusted OR NOT superuser) "                                                     \
	"AND has_database_privilege(extowner, current_database(), 'CREATE')"

/*
 * pg_dump omits what users have added to an extension's tables, but later DDL can name it.  The catalogs do not tell it from what the
 * extension's script has created, so everything is sent.
 */
#define MEMBER_TABLES                                                                                        \
	"WITH t AS (SELECT c.oid::regclass AS id, c.* FROM pg_extension AS e "                                   \
	"JOIN pg_depend ON (refclassid, refobjid, deptype) = (e.tableoid, e.oid, 'e') "                          \
	"JOIN pg_class AS c ON (c.tableoid, c.oid) = (classid, objid) "                                          \
	"WHERE extname = $1 AND relkind = 'r' AND NOT relispartition)"
#define MEMBER_CONSTRAINTS                                                                                   \
	"format('ALTER TABLE %s ADD CONSTRAINT %I %s', id, conname, pg_get_constraintdef(k.oid)) "               \
	"FROM t JOIN pg_constraint AS k ON conrelid = id WHERE conislocal AND conparentid = 0"
/*
 * A table or column can join an extension after its script.  One statement adds all columns or none, which keeps their order.
 * The columns before the first generated one are added separately, because a dump may use them before it creates the function that the
 * generated column calls.
 */
#define TABLE_DEFINITIONS                                                                                    \
	MEMBER_TABLES                                                                                            \
	", a AS (SELECT id, attnum, "                                                                            \
	"every(attgenerated = '') OVER (PARTITION BY id ORDER BY attnum) AS is_early, "                          \
	"concat_ws(' ', quote_ident(attname), "                                                                  \
	"format_type(atttypid, atttypmod), 'COLLATE ' || nullif(attcollation, 0)::regcollation, "                \
	"'GENERATED ALWAYS AS (' || pg_get_expr(adbin, adrelid) || ')', "                                        \
	"CASE attgenerated WHEN 's' THEN 'STORED' END) AS definition "                                           \
	"FROM t JOIN pg_attribute ON attrelid = id AND attnum > 0 AND NOT attisdropped "                         \
	"LEFT JOIN pg_attrdef ON (adrelid, adnum) = (id, attnum) AND attgenerated <> '') "                       \
	"SELECT sql FROM t, pg_get_userbyid(relowner) AS owner, LATERAL ( "                                      \
	"SELECT -2, format('CREATE %sTABLE %s (%s)', CASE relpersistence WHEN 'u' THEN 'UNLOGGED ' END, t.id, "  \
	"string_agg(definition, ', ' ORDER BY attnum)) FROM a WHERE a.id = t.id "                                \
	"UNION ALL SELECT -1, format('ALTER EXTENSION %I ADD TABLE %s', $1, id) "                                \
	"UNION ALL SELECT 0, format('ALTER TABLE %s OWNER TO %I', id, owner) "                                   \
	"WHERE ('r', owner) IN (TABLE paxoskv.replicated_objects) "                                              \
	"UNION ALL SELECT 1, format('ALTER TABLE %s %s', t.id, "                                                 \
	"string_agg('ADD IF NOT EXISTS ' || definition, ', ' ORDER BY attnum) FILTER (WHERE is_early)) FROM a "  \
	"WHERE a.id = t.id AND reloftype = 0 HAVING count(DISTINCT is_early) = 2 "                               \
	"UNION ALL SELECT 2, format('ALTER TABLE %s %s', t.id, "                                                 \
	"string_agg('ADD IF NOT EXISTS ' || definition, ', ' ORDER BY attnum)) FROM a "                          \
	"WHERE a.id = t.id AND reloftype = 0 HAVING count(*) > 0) AS s (rank, sql) ORDER BY id, rank"
#define TABLE_KEYS MEMBER_TABLES " SELECT " MEMBER_CONSTRAINTS " AND contype = 'f' ORDER BY 1"
#define TABLE_PARTS                                                                                          \
	MEMBER_TABLES                                                                                            \
	", a AS (SELECT format('ALTER TABLE ONLY %s ALTER %I ', id, attname) AS head, a.* "                      \
	"FROM t JOIN pg_attribute AS a ON attrelid = id WHERE attnum > 0 AND NOT attisdropped) "                 \
	"SELECT sql FROM (SELECT 0, head || 'SET NOT NULL' FROM a WHERE attnotnull "                             \
	"UNION ALL SELECT -1, format('ALTER TABLE %s ALTER %I SET NOT NULL', id, attname) "                      \
	"FROM a JOIN t ON id = attrelid WHERE attnotnull AND relhassubclass "                                    \
	"UNION ALL SELECT 1, head || 'SET DEFAULT ' || pg_get_expr(adbin, adrelid) FROM a "                      \
	"JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum) WHERE attgenerated = '' "                      \
	"UNION ALL SELECT 1, head || format('ADD GENERATED %s AS IDENTITY (SEQUENCE NAME %s START %s "           \
	"INCREMENT %s MINVALUE %s MAXVALUE %s CACHE %s %s CYCLE)', "                                             \
	"CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END, seqrelid::regclass, seqstart, "          \
	"seqincrement, seqmin, seqmax, seqcache, CASE WHEN NOT seqcycle THEN 'NO' END) FROM a "                  \
	"JOIN pg_depend ON (refobjid, refobjsubid, deptype) = (attrelid, attnum, 'i') "                          \
	"JOIN pg_sequence ON (classid, objid) = ('pg_class'::regclass, seqrelid) "                               \
	"UNION ALL SELECT 2, " MEMBER_CONSTRAINTS " AND contype IN ('c', 'p', 'u', 'x') "                        \
	"UNION ALL SELECT 3, pg_get_indexdef(indexrelid) FROM t JOIN pg_index ON indrelid = id "                 \
	"WHERE indisvalid AND indexrelid NOT IN (SELECT conindid FROM pg_constraint WHERE contype <> 'f') "      \
	"UNION ALL SELECT 3, pg_get_triggerdef(g.oid) FROM t JOIN pg_trigger AS g ON tgrelid = id "              \
	"WHERE NOT tgisinternal "                                                                                \
	"UNION ALL SELECT 4, format('ALTER TABLE %s %s TRIGGER %I', id, CASE tgenabled WHEN 'D' THEN "           \
	"'DISABLE' WHEN 'A' THEN 'ENABLE ALWAYS' ELSE 'ENABLE REPLICA' END, tgname) "                            \
	"FROM t JOIN pg_trigger ON tgrelid = id WHERE NOT tgisinternal AND tgenabled <> 'O' "                    \
	"UNION ALL SELECT 4, format('CREATE POLICY %I ON %s AS %s FOR %s TO %s%s%s', policyname, id, "           \
	"permissive, cmd, (SELECT string_agg(quote_ident(r), ', ') FROM unnest(roles) AS r), "                   \
	"' USING (' || qual || ')', ' WITH CHECK (' || with_check || ')') FROM t "                               \
	"JOIN pg_namespace AS n ON n.oid = relnamespace "                                                        \
	"JOIN pg_policies ON (schemaname, tablename) = (nspname, relname) "                                      \
	"UNION ALL SELECT 4, format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY%s', id, "                          \
	"CASE WHEN relforcerowsecurity THEN ', FORCE ROW LEVEL SECURITY' END) FROM t WHERE relrowsecurity "      \
	"UNION ALL SELECT 4, format('GRANT %s %s TO %s%s', "                                                     \
	"privilege_type, target, " GRANTEE ", " GRANT_OPTION ") FROM t, LATERAL (SELECT 'ON ' || id, relacl "    \
	"UNION ALL SELECT format('(%I) ON %s', attname, id), attacl FROM pg_attribute "                          \
	"WHERE attrelid = id AND NOT attisdropped "                                                              \
	"UNION ALL SELECT 'ON SEQUENCE ' || objid::regclass, q.relacl FROM pg_depend JOIN pg_class AS q "        \
	"ON q.oid = objid WHERE (refclassid, refobjid, deptype, q.relkind) = (q.tableoid, id, 'i', 'S')"         \
	") AS o (target, acl), aclexplode(acl) AS a, "                                                           \
	"pg_get_userbyid(grantee) AS r WHERE grantor = relowner AND grantee <> relowner "                        \
	"AND (grantee = 0 OR r ~ '^pg_' OR ('r', r) IN (TABLE paxoskv.replicated_objects))"                      \
	") AS s (rank, sql) ORDER BY rank, sql"

#endif /* PAXOSKV_PRIMARY_COPIES_EXTENSION_QUERIES_H */
