--
-- PostgreSQL database dump
--

\restrict M6qwqyr7TcVCoVG5V2dbPUFRrsi2lQtXWH3eXGT1vgdIrXgQ28XTNE6edAjmsw5

-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: bko_console; Type: SCHEMA; Schema: -; Owner: -
--

CREATE SCHEMA bko_console;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: _bko_lock; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console._bko_lock (
    one boolean NOT NULL,
    epoch bigint NOT NULL,
    sequence bigint NOT NULL,
    holder text NOT NULL,
    since timestamp with time zone NOT NULL,
    until timestamp with time zone,
    CONSTRAINT _bko_lock_one_check CHECK (one)
);


--
-- Name: _bko_migrations; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console._bko_migrations (
    epoch bigint NOT NULL,
    sequence bigint NOT NULL,
    "order" bigint NOT NULL,
    name text NOT NULL,
    checksum text NOT NULL,
    state text NOT NULL,
    statement integer NOT NULL,
    by text NOT NULL,
    at timestamp with time zone NOT NULL,
    detail json NOT NULL
);


--
-- Name: audit; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.audit (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    sequence bigint NOT NULL,
    "time" timestamp with time zone NOT NULL,
    actor text NOT NULL,
    credential text NOT NULL,
    action text NOT NULL,
    object text NOT NULL,
    project text NOT NULL,
    source text NOT NULL,
    outcome text NOT NULL,
    previous text NOT NULL,
    hash text NOT NULL
);


--
-- Name: audit_head; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.audit_head (
    one boolean NOT NULL,
    sequence bigint NOT NULL,
    hash text NOT NULL,
    CONSTRAINT audit_head_one_check CHECK (one)
);


--
-- Name: people; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.people (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    email text NOT NULL COLLATE pg_catalog."C",
    name text DEFAULT ''::text NOT NULL,
    password_hash text,
    password_is_lent boolean DEFAULT false NOT NULL,
    issuer text,
    subject text,
    groups text[] DEFAULT '{}'::text[] NOT NULL,
    disabled boolean DEFAULT false NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    signed_in_at timestamp with time zone,
    CONSTRAINT people_check CHECK (((issuer IS NULL) = (subject IS NULL))),
    CONSTRAINT people_email_check CHECK ((email = lower(email)))
);


--
-- Name: team_members; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.team_members (
    team uuid NOT NULL,
    person uuid NOT NULL
);


--
-- Name: teams; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.teams (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    description text DEFAULT ''::text NOT NULL,
    groups text[] DEFAULT '{}'::text[] NOT NULL
);


--
-- Name: belonging; Type: VIEW; Schema: bko_console; Owner: -
--

CREATE VIEW bko_console.belonging AS
 SELECT team_members.person,
    team_members.team
   FROM bko_console.team_members
UNION
 SELECT p.id AS person,
    t.id AS team
   FROM (bko_console.people p
     JOIN bko_console.teams t ON ((p.groups && t.groups)));


--
-- Name: device_codes; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.device_codes (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    hash text NOT NULL,
    user_code text NOT NULL,
    name text NOT NULL,
    source text NOT NULL,
    decided boolean DEFAULT false NOT NULL,
    person uuid,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL
);


--
-- Name: edge_codes; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.edge_codes (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    hash text NOT NULL,
    session uuid NOT NULL,
    expires_at timestamp with time zone NOT NULL
);


--
-- Name: failed_sign_ins; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.failed_sign_ins (
    hash text NOT NULL,
    count bigint NOT NULL,
    expires_at timestamp with time zone NOT NULL
);


--
-- Name: grants; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.grants (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    person uuid,
    team uuid,
    holder uuid GENERATED ALWAYS AS (COALESCE(person, team)) STORED,
    project text NOT NULL COLLATE pg_catalog."C",
    role text NOT NULL,
    CONSTRAINT grants_check CHECK (((person IS NULL) <> (team IS NULL))),
    CONSTRAINT grants_check1 CHECK ((((project <> ''::text) AND (role = ANY (ARRAY['reader'::text, 'user'::text, 'viewer'::text, 'developer'::text, 'admin'::text]))) OR ((project = ''::text) AND (role = ANY (ARRAY['platform-viewer'::text, 'platform-admin'::text]))) OR ((project = ''::text) AND (role = 'owner'::text) AND (team IS NULL))))
);


--
-- Name: owners; Type: VIEW; Schema: bko_console; Owner: -
--

CREATE VIEW bko_console.owners AS
 SELECT p.email
   FROM (bko_console.people p
     JOIN bko_console.grants g ON (((g.holder = p.id) AND (g.project = ''::text))))
  WHERE ((g.role = 'owner'::text) AND (NOT p.disabled));


--
-- Name: sessions; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.sessions (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    hash text NOT NULL,
    person uuid NOT NULL,
    kind text NOT NULL,
    host text DEFAULT ''::text NOT NULL,
    parent uuid,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    CONSTRAINT sessions_check CHECK ((((kind = 'edge'::text) = (host <> ''::text)) AND ((kind = 'edge'::text) = (parent IS NOT NULL)))),
    CONSTRAINT sessions_kind_check CHECK ((kind = ANY (ARRAY['browser'::text, 'command-line'::text, 'edge'::text])))
);


--
-- Name: tokens; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.tokens (
    id uuid NOT NULL,
    hash text NOT NULL,
    person uuid NOT NULL,
    name text NOT NULL,
    ceiling json,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    used_at timestamp with time zone
);


--
-- Name: workspace; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.workspace (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    imported_at timestamp with time zone
);


--
-- Data for Name: _bko_lock; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console._bko_lock (one, epoch, sequence, holder, since, until) FROM stdin;
t	1	1	console-977a0fff	2026-12-30 02:37:26.578771+00	\N
\.


--
-- Data for Name: _bko_migrations; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console._bko_migrations (epoch, sequence, "order", name, checksum, state, statement, by, at, detail) FROM stdin;
1	1	1	people	aebfc1e53138ea93da28e9c7e3dccd534e20c224dff846d57c70d0893e412ab1	applied	25	console-977a0fff	2026-12-30 02:37:26.655202+00	{"version":"0.1.0","object":"people","package":"","duration_ms":71,"attempt":1,"query_id":"bko-c9022680-1-1-1","note":"","decision":null,"statements":25,"end":25,"prefix":"566d79376d3ca161","end_prefix":"566d79376d3ca161","repeatable":false,"compound":false,"effect":"any","subject":null,"server":"","task":"","trimmed":"ead8943bd27aa0e5"}
\.


--
-- Data for Name: audit; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.audit (id, sequence, "time", actor, credential, action, object, project, source, outcome, previous, hash) FROM stdin;
3bcedb56-8317-4cc6-aea9-cef066f5f948	1	2026-12-30 02:38:03.078084+00	admin token	admin-token	addPerson	/api/workspace/people id=3d5960e9-092f-4aa7-a2ba-8884fe43b348 name=Ada email=ada@example.org role=owner		10.244.0.1	ok		d8a2c02207a4e95675c0012f0758578a2004ea51996283b9051acadfe408acf5
94a5bb89-2163-4cbe-97df-5fb464680048	2	2026-12-30 02:38:03.434108+00	ada@example.org		signIn	password		10.244.0.1	ok	d8a2c02207a4e95675c0012f0758578a2004ea51996283b9051acadfe408acf5	e594989d7e1b491c4464182e6224fb761af1063893d5ae55f67cc5eba8aedc76
07b440e1-85e4-4c2b-b863-33cdc1fc3f99	3	2026-12-30 02:38:03.99325+00	ada@example.org	session	confirmDevice	node1 at 10.244.0.1		10.244.0.1	ok	e594989d7e1b491c4464182e6224fb761af1063893d5ae55f67cc5eba8aedc76	eeb77968cf907ae987cabec4b55fcb56e7fdec6842e1e8145d48621759a3d5ed
45db34e6-a703-446e-8c93-12b68638fad1	4	2026-12-30 02:38:06.188206+00	ada@example.org	session	addTeam	/api/teams id=e57dc21f-0dce-4d46-a8f1-2a1d50bfd9dc name=operations		10.244.0.1	ok	eeb77968cf907ae987cabec4b55fcb56e7fdec6842e1e8145d48621759a3d5ed	7cffdaf8b32fb408e538320530aa211be0d40e7cf20e1281b799916ca844615e
05ed12ea-6440-46a8-9094-e7ff6a1a4a1d	5	2026-12-30 02:38:06.271102+00	ada@example.org	session	addMember	/api/projects/hello/members id=848ca112-0ba3-4560-af81-a5cb00e0e492 email=grace@example.org role=developer project=hello	hello	10.244.0.1	ok	7cffdaf8b32fb408e538320530aa211be0d40e7cf20e1281b799916ca844615e	d9db0122f1e6e66a839792b238c5881a868d69e0f21a5745430739c9ff790f4c
e71c6199-825c-4a30-9200-eb2f3620c982	6	2026-12-30 02:38:06.448451+00	ada@example.org	session	addMember	/api/projects/hello/members id=a4f8acc5-8670-4d3f-8f97-d65f9a260139 team=operations role=viewer project=hello	hello	10.244.0.1	ok	d9db0122f1e6e66a839792b238c5881a868d69e0f21a5745430739c9ff790f4c	8d277ebfdef8ec44e55f7a5c821f32de1e54d42ee97b37fad30278e5a9549b8e
c792e047-d4cd-41d0-8ada-586bc89f7c14	7	2026-12-30 02:38:06.573459+00	ada@example.org	session	createToken	/api/tokens id=9784c7b6-4dc9-4c60-8a19-a97c7e9e850c name=ci email=ada@example.org		10.244.0.1	ok	8d277ebfdef8ec44e55f7a5c821f32de1e54d42ee97b37fad30278e5a9549b8e	daa2c2d8b3387149706406f1a9e29073859c5dd6669b6563ad1c43d7fb71c897
\.


--
-- Data for Name: audit_head; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.audit_head (one, sequence, hash) FROM stdin;
t	7	daa2c2d8b3387149706406f1a9e29073859c5dd6669b6563ad1c43d7fb71c897
\.


--
-- Data for Name: device_codes; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.device_codes (id, hash, user_code, name, source, decided, person, created_at, expires_at) FROM stdin;
\.


--
-- Data for Name: edge_codes; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.edge_codes (id, hash, session, expires_at) FROM stdin;
\.


--
-- Data for Name: failed_sign_ins; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.failed_sign_ins (hash, count, expires_at) FROM stdin;
c993af176536d5b100a9f9ba1d49c1a6b59d5e9ea07e4423e86b82a460be76c2	0	2026-12-30 02:43:03.271202+00
c40bf182026faaf4b0e136245acd440b82f05be8e06072138d6e1f60478006c9	0	2026-12-30 02:43:03.276491+00
87507bd7551132e98b73a7140f48f381c5baa7a923e8ce00b9ae0ec73136e2d8	0	2026-12-30 02:43:03.291142+00
e53e0cd76117af71222562c94a01e3233a78fa025b5b27867ea0e9a3069a0a17	1	2026-12-30 03:38:03.428415+00
f348609c5391d9f19ed57f21aaaca8c919a4af7af1c95784a060dbf23b88b723	0	2026-12-30 02:43:03.946925+00
5bb553f630487f95ce39f65479407c8547bcbad1ec6b9e4fad7fc5ad98ab4d36	1	2026-12-30 03:38:05.969014+00
e20c92a4dd64533cda344df09d3e0c99796f22a4ba8bb01b33e91e92bc4a792f	1	2026-12-30 03:38:06.563429+00
\.


--
-- Data for Name: grants; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.grants (id, person, team, project, role) FROM stdin;
03a70166-f6a2-44ed-a99d-6eadfd88bdc2	3d5960e9-092f-4aa7-a2ba-8884fe43b348	\N		owner
848ca112-0ba3-4560-af81-a5cb00e0e492	2ee7273d-5bd8-4afe-8615-d3f8da8495a5	\N	hello	developer
a4f8acc5-8670-4d3f-8f97-d65f9a260139	\N	e57dc21f-0dce-4d46-a8f1-2a1d50bfd9dc	hello	viewer
\.


--
-- Data for Name: people; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.people (id, email, name, password_hash, password_is_lent, issuer, subject, groups, disabled, created_at, signed_in_at) FROM stdin;
3d5960e9-092f-4aa7-a2ba-8884fe43b348	ada@example.org	Ada	$argon2id$v=19$m=19456,t=2,p=1$jsCv1NatR2GoCPTIxYgffQ$lA/xG23MaBlyjC9l9QRwzxdF55Z6GUMgkFi4fcj4MUs	f	\N	\N	{}	f	2026-12-30 02:38:03.049266+00	2026-12-30 02:38:05.969014+00
2ee7273d-5bd8-4afe-8615-d3f8da8495a5	grace@example.org		\N	f	\N	\N	{}	f	2026-12-30 02:38:06.266993+00	\N
\.


--
-- Data for Name: sessions; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.sessions (id, hash, person, kind, host, parent, created_at, expires_at) FROM stdin;
bb7ae44a-11b2-4888-8dd1-8e1104d2cfed	6ff9f3671e97fa715410a5c4e7333f628644984b682751397f7ff52b2450ee54	3d5960e9-092f-4aa7-a2ba-8884fe43b348	browser		\N	2026-12-30 02:38:03.428415+00	2026-12-30 14:38:03.428415+00
3036c0ad-9e32-46ab-89ce-eecc6731df3d	474bb71b2a4dfdb03ecb6c08e32bdd65bce884686b3d7c3cfbd6972d159c8e41	3d5960e9-092f-4aa7-a2ba-8884fe43b348	command-line		\N	2026-12-30 02:38:05.969014+00	2027-01-29 02:38:05.969014+00
\.


--
-- Data for Name: team_members; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.team_members (team, person) FROM stdin;
e57dc21f-0dce-4d46-a8f1-2a1d50bfd9dc	3d5960e9-092f-4aa7-a2ba-8884fe43b348
\.


--
-- Data for Name: teams; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.teams (id, name, description, groups) FROM stdin;
e57dc21f-0dce-4d46-a8f1-2a1d50bfd9dc	operations		{}
\.


--
-- Data for Name: tokens; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.tokens (id, hash, person, name, ceiling, created_at, expires_at, used_at) FROM stdin;
9784c7b6-4dc9-4c60-8a19-a97c7e9e850c	40b30d7a1a30d3f26238b29082c52f09f2b06f735a853d1265899defab5a2204	3d5960e9-092f-4aa7-a2ba-8884fe43b348	ci	{"role":"developer","project":"hello"}	2026-12-30 02:38:06.563429+00	2027-12-31 02:38:06.563429+00	\N
\.


--
-- Data for Name: workspace; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.workspace (id, created_at, imported_at) FROM stdin;
f54102b3-cbf7-4487-9fc0-b0089b7e8493	2026-12-30 02:37:26.582953+00	\N
\.


--
-- Name: _bko_lock _bko_lock_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console._bko_lock
    ADD CONSTRAINT _bko_lock_pkey PRIMARY KEY (one);


--
-- Name: _bko_migrations _bko_migrations_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console._bko_migrations
    ADD CONSTRAINT _bko_migrations_pkey PRIMARY KEY (epoch, sequence);


--
-- Name: audit_head audit_head_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.audit_head
    ADD CONSTRAINT audit_head_pkey PRIMARY KEY (one);


--
-- Name: audit audit_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.audit
    ADD CONSTRAINT audit_pkey PRIMARY KEY (id);


--
-- Name: audit audit_sequence_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.audit
    ADD CONSTRAINT audit_sequence_key UNIQUE (sequence);


--
-- Name: device_codes device_codes_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_hash_key UNIQUE (hash);


--
-- Name: device_codes device_codes_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_pkey PRIMARY KEY (id);


--
-- Name: device_codes device_codes_user_code_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_user_code_key UNIQUE (user_code);


--
-- Name: edge_codes edge_codes_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.edge_codes
    ADD CONSTRAINT edge_codes_hash_key UNIQUE (hash);


--
-- Name: edge_codes edge_codes_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.edge_codes
    ADD CONSTRAINT edge_codes_pkey PRIMARY KEY (id);


--
-- Name: failed_sign_ins failed_sign_ins_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.failed_sign_ins
    ADD CONSTRAINT failed_sign_ins_pkey PRIMARY KEY (hash);


--
-- Name: grants grants_holder_project_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_holder_project_key UNIQUE (holder, project);


--
-- Name: grants grants_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_pkey PRIMARY KEY (id);


--
-- Name: people people_email_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.people
    ADD CONSTRAINT people_email_key UNIQUE (email);


--
-- Name: people people_issuer_subject_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.people
    ADD CONSTRAINT people_issuer_subject_key UNIQUE (issuer, subject);


--
-- Name: people people_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.people
    ADD CONSTRAINT people_pkey PRIMARY KEY (id);


--
-- Name: sessions sessions_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_hash_key UNIQUE (hash);


--
-- Name: sessions sessions_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_pkey PRIMARY KEY (id);


--
-- Name: team_members team_members_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.team_members
    ADD CONSTRAINT team_members_pkey PRIMARY KEY (team, person);


--
-- Name: teams teams_name_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.teams
    ADD CONSTRAINT teams_name_key UNIQUE (name);


--
-- Name: teams teams_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.teams
    ADD CONSTRAINT teams_pkey PRIMARY KEY (id);


--
-- Name: tokens tokens_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.tokens
    ADD CONSTRAINT tokens_hash_key UNIQUE (hash);


--
-- Name: tokens tokens_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.tokens
    ADD CONSTRAINT tokens_pkey PRIMARY KEY (id);


--
-- Name: workspace workspace_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.workspace
    ADD CONSTRAINT workspace_pkey PRIMARY KEY (id);


--
-- Name: audit_actor_sequence_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX audit_actor_sequence_idx ON bko_console.audit USING btree (actor, sequence);


--
-- Name: audit_project_sequence_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX audit_project_sequence_idx ON bko_console.audit USING btree (project, sequence);


--
-- Name: audit_time_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX audit_time_idx ON bko_console.audit USING btree ("time");


--
-- Name: grants_project_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX grants_project_idx ON bko_console.grants USING btree (project);


--
-- Name: sessions_parent_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX sessions_parent_idx ON bko_console.sessions USING btree (parent);


--
-- Name: sessions_person_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX sessions_person_idx ON bko_console.sessions USING btree (person);


--
-- Name: team_members_person_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX team_members_person_idx ON bko_console.team_members USING btree (person);


--
-- Name: tokens_person_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX tokens_person_idx ON bko_console.tokens USING btree (person);


--
-- Name: workspace_is_one; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE UNIQUE INDEX workspace_is_one ON bko_console.workspace USING btree ((true));


--
-- Name: device_codes device_codes_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: grants grants_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: grants grants_team_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_team_fkey FOREIGN KEY (team) REFERENCES bko_console.teams(id) ON DELETE CASCADE;


--
-- Name: sessions sessions_parent_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_parent_fkey FOREIGN KEY (parent) REFERENCES bko_console.sessions(id) ON DELETE CASCADE;


--
-- Name: sessions sessions_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: team_members team_members_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.team_members
    ADD CONSTRAINT team_members_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: team_members team_members_team_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.team_members
    ADD CONSTRAINT team_members_team_fkey FOREIGN KEY (team) REFERENCES bko_console.teams(id) ON DELETE CASCADE;


--
-- Name: tokens tokens_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.tokens
    ADD CONSTRAINT tokens_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- PostgreSQL database dump complete
--

\unrestrict M6qwqyr7TcVCoVG5V2dbPUFRrsi2lQtXWH3eXGT1vgdIrXgQ28XTNE6edAjmsw5

