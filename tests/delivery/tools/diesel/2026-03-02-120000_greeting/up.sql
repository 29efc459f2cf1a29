INSERT INTO parcels VALUES (1, 'small', 'Dear ${customer}');
